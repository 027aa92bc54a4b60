/** Fetches live accuracy statistics from the auditor of each rule. */

import type { Env } from "../../../platform/env.ts";
import { withTimeout } from "../../../platform/timer.ts";
import { getAuditorName } from "../../../shared/rules/ids/owner-name.ts";
import type { DurationMs } from "../../../shared/time.ts";
import { durationMs } from "../../../shared/time.ts";
import type { AccuracyStats } from "../../accuracy/logic/messages.ts";
import { mergeTotals } from "../../accuracy/logic/totals.ts";

/** The timeout for a call to an auditor. An unreachable auditor's statistics are omitted. */
export const ACCURACY_CALL_MAX: DurationMs = durationMs(1_000);

/**
 * Returns the statistics for each rule name, measured on the 1 % of keys that are audited. The plans of a rule are merged
 * into one entry. A rule is omitted if it has no observations yet, or if its auditor does not reply within
 * ACCURACY_CALL_MAX. Never rejects.
 */
export async function fetchAccuracy(
  env: Pick<Env, "KEY_OWNER">,
  rules: readonly { readonly version: string }[],
): Promise<readonly AccuracyStats[]> {
  const versions = new Set(rules.map(({ version }) => version));
  const replies = await Promise.all(Array.from(versions, (version) => fetchFromAuditor(env, version)));
  const byName = new Map<string, AccuracyStats>();
  for (const stats of replies) {
    if (stats === undefined || stats === null) {
      continue;
    }
    const existing = byName.get(stats.rule);
    byName.set(stats.rule, existing === undefined ? stats : { ...stats, ...mergeTotals(existing, stats) });
  }
  return [...byName.values()];
}

async function fetchFromAuditor({ KEY_OWNER }: Pick<Env, "KEY_OWNER">, version: string) {
  try {
    return await withTimeout(KEY_OWNER.getByName(getAuditorName(version)).accuracy(), ACCURACY_CALL_MAX);
  } catch {
    return undefined;
  }
}

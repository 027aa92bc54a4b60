/** The figures of live accuracy, as the auditors of rules have them. */

import type { Env } from "../../coordinator/env.ts";
import { within } from "../../coordinator/timer.ts";
import { auditorName } from "../../shared/accuracy/report.ts";
import { together } from "../../shared/accuracy/totals.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { AccuracyFigures } from "../../shared/telemetry/live.ts";
import type { DurationMs } from "../../shared/time.ts";
import { durationMs } from "../../shared/time.ts";

/** Longest wait for an auditor's figures. Those of an object out of reach are left out. */
export const ACCURACY_CALL_MAX: DurationMs = durationMs(1_000);

/**
 * Gives the figures of each rule, by name, as one hundredth of the keys shows them. A rule with plans is one. A rule of which nothing was seen
 * yet, or whose auditor is out of reach within ACCURACY_CALL_MAX, is left out. Never rejects.
 */
export async function accuracyOf(
  env: Pick<Env, "KEY_OWNER">,
  rules: readonly Pick<Rule, "version">[],
): Promise<readonly AccuracyFigures[]> {
  const versions = new Set(rules.map(({ version }) => version));
  const answers = await Promise.all(Array.from(versions, (version) => ask(env, version)));
  const byName = new Map<string, AccuracyFigures>();
  for (const figures of answers) {
    if (figures === undefined || figures === null) continue;
    const known = byName.get(figures.rule);
    byName.set(figures.rule, known === undefined ? figures : { ...figures, ...together(known, figures) });
  }
  return [...byName.values()];
}

async function ask({ KEY_OWNER }: Pick<Env, "KEY_OWNER">, version: string) {
  try {
    return await within(KEY_OWNER.getByName(auditorName(version)).accuracy(), ACCURACY_CALL_MAX);
  } catch {
    return undefined;
  }
}

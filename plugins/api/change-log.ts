/**
 * The audit log. Each manual change writes one log line, in which keys are hashed, and appears on the
 * dashboard.
 */

import { BadRequest } from "../../worker/calls/errors.ts";
import type { AccountState } from "../../worker/calls/results.ts";

export interface ManualChange {
  /** The caller: `service-binding`, or a token id (the start of the token's hash). */
  readonly by: string;
  /** The operator's name, if the call includes one. It is not verified. */
  readonly who?: string;
  /** The kind of change: `reset`, `block`, `unblock`, `override`, `top-up`, `set-count`, `refund`. */
  readonly what: string;
  readonly rule: string;
  /** The key's hash. */
  readonly key: string;
  /** The duration of a block or an override. */
  readonly seconds?: number;
  /** Set instead of `seconds` for a permanent block or override. */
  readonly forever?: true;
  readonly limit?: number | null;
  /** The number of a top-up, a set count or a refund. */
  readonly amount?: number;
  /** For a bulk change: how many clients it reached. `key` then describes what they have in common. */
  readonly clients?: number;
}

/** Picks the parameters of a change that are logged: its duration and its limit. */
export function pickLoggedFields(params: unknown): Pick<ManualChange, "seconds" | "forever" | "limit"> {
  const { seconds, limit } = (params ?? {}) as { seconds?: unknown; limit?: unknown };
  return {
    ...(typeof seconds === "number" && { seconds }),
    ...(seconds === "forever" && { forever: true }),
    ...(typeof limit === "number" && { limit }),
  };
}

/**
 * Applies a change and logs it. It is also logged if its outcome is unknown, for example because the owner
 * did not reply. An invalid call changes nothing and is not logged.
 * @param getChange called only if there is something to log, because it looks up the key
 * @param notify called after a successful change, with the key's display form
 */
export async function runAudited(
  getChange: () => ManualChange,
  apply: () => Promise<readonly AccountState[]>,
  notify: (change: ManualChange, displayKey: string | undefined) => void,
): Promise<readonly AccountState[]> {
  try {
    const accounts = await apply();
    writeAuditLog(getChange(), "done");
    notify(getChange(), accounts[0]?.key);
    return accounts;
  } catch (error) {
    if (!(error instanceof BadRequest)) writeAuditLog(getChange(), "unknown");
    throw error;
  }
}

/**
 * Applies a change of many list entries, and logs it in one line.
 * @param input the body of the call, which may have `who`
 * @param count returns the number of entries that were changed
 */
export async function runAuditedBatch<Result>(
  change: Pick<ManualChange, "by" | "what"> & { readonly rule?: string },
  input: unknown,
  apply: () => Promise<Result>,
  count: (result: Result) => number,
): Promise<Result> {
  const { who }: { who?: string } = Object(input);
  const line = { ...change, ...(who && { who }) };
  try {
    const result = await apply();
    writeAuditLog({ ...line, clients: count(result) }, "done");
    return result;
  } catch (error) {
    if (!(error instanceof BadRequest)) writeAuditLog(line, "unknown");
    throw error;
  }
}

/** @param change a change of a rule has no key, and may have additional fields. An import has no rule either. */
export function writeAuditLog(
  change: Omit<ManualChange, "key" | "rule"> &
    Partial<Pick<ManualChange, "rule">> & { readonly plan?: string | undefined },
  outcome: "done" | "unknown",
): void {
  console.log(JSON.stringify({ event: "audit", at: new Date().toISOString(), ...change, outcome }));
}

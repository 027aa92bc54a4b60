/** The audit log. Each change of a client writes one line, in which keys are hashed. */
import { getTestHooks } from "../../../platform/test-hooks.ts";
import { escapeUnsafe } from "../../../shared/quote.ts";
import { BadRequest } from "../../engine/errors.ts";

export interface ManualChange {
  /** The caller: `code`, `service-binding`, or a token id (the start of the token's hash). */
  readonly by: string;
  /** The operator's name, if the call includes one. It is not verified. */
  readonly who?: string;
  /** The kind of change: `reset`, `block`, `unban`, `unblock`, `override`, `top-up`, `set-count`, `refund`. */
  readonly what: string;
  readonly rule: string;
  /** The key's hash. */
  readonly key: string;
  /** The duration of a block or an override. */
  readonly seconds?: number;
  /** Set instead of `seconds` for a permanent block or override. */
  readonly forever?: true;
  readonly limit?: number | "unlimited" | null;
  /** The number of a top-up, a set count or a refund. */
  readonly amount?: number;
  /** Set if a top-up adds credits, or takes them back with a negative `amount`. */
  readonly carryOver?: true | undefined;
  /** For a bulk change: how many clients it reached. `key` then describes what they have in common. */
  readonly clients?: number;
  /** Only in the dashboard's history: see `ManualChangeView`. */
  readonly others?: readonly (readonly [rule: string, hash: string])[];
}

/** A change of a rule has no key, and may have additional fields. An import has no rule either. */
export interface AuditEntry extends Omit<ManualChange, "key" | "rule"> {
  readonly rule?: string;
  readonly key?: string;
  /** The hashes of the other counters that an ambiguous key stands for. */
  readonly otherKeys?: readonly string[];
  /** Set if a longer ban stays in force, so that `seconds` is only what the caller asked for. */
  readonly keptLongerBan?: true | undefined;
  /** For a bulk change: how many clients keep a longer ban. `clients` does not include them. */
  readonly keptLongerBans?: number;
  readonly plan?: string | undefined;
  readonly expiresAt?: number | undefined;
  readonly chargedAt?: number | undefined;
}

export function writeAuditLog(entry: AuditEntry, outcome: "done" | "partial" | "unknown"): void {
  if (getTestHooks()?.isInTest) {
    return;
  }
  console.log(
    escapeUnsafe(JSON.stringify({ event: "audit", at: new Date().toISOString(), ...entry, outcome })),
  );
}

/**
 * Logs a change once it is applied. It is also logged if its outcome is unknown, for example because the owner did not
 * reply. An invalid call changes nothing and is not logged.
 * @param describe returns the fields that depend on the result, or `undefined` if nothing was changed
 */
export async function runAudited<Result>(
  entry: AuditEntry,
  change: Promise<Result>,
  describe: (result: Result) => Partial<AuditEntry> | undefined,
): Promise<Result> {
  try {
    const result = await change;
    const fields = describe(result);
    if (fields !== undefined) {
      writeAuditLog({ ...entry, ...fields }, "done");
    }
    return result;
  } catch (error) {
    if (!(error instanceof BadRequest)) {
      writeAuditLog(entry, "unknown");
    }
    throw error;
  }
}

/** Names the counters of a change. `key` is the one that is in use. */
export function describeKeys(hashes: readonly string[], key = hashes[0] as string): Partial<AuditEntry> {
  return hashes.length > 1 ? { key, otherKeys: hashes.filter((hash) => hash !== key) } : { key };
}

/** Describes the duration of a ban or an override. */
export const describeDuration = (
  seconds: number | "forever" | undefined,
): Pick<ManualChange, "seconds" | "forever"> =>
  seconds === undefined ? {} : seconds === "forever" ? { forever: true } : { seconds };

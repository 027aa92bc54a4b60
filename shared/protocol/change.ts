/**
 * A temporary change of a rule. The rule keeps its version, and therefore its owners and its counters.
 *
 *     API call ──▶ every hub, which stores it ──FeedFrame──▶ isolates ──LeaseRequest──▶ owners
 *
 * Every component keeps the change with the highest `id`, so late or duplicate delivery is harmless. Every
 * component expires the change by its own clock, so nothing has to be running at that time. To end a change
 * early, send a newer change that has already expired.
 */
import { after, type DurationMs, type EpochMs, epochMs, later, NEVER } from "../time.ts";

/** The fields of a change that owners apply. */
export interface ChangeTerms {
  /**
   * When the change was made, as Unix time in milliseconds, followed by three digits that distinguish
   * simultaneous changes.
   */
  readonly id: number;
  /** When the change ends. NEVER for a change that only cancels the previous one. */
  readonly until: EpochMs;
  readonly limit?: number | undefined;
  readonly blockForMs?: DurationMs | undefined;
  /** In either mode the rule rejects no requests, so owners impose no automatic bans. */
  readonly mode?: "shadow" | "off" | undefined;
}

export interface RuleChange extends ChangeTerms {
  readonly ruleVersion: string;
  /**
   * The latest end of this change and of those that it replaced. The change is retained until then, because a
   * component may still apply one of them and needs the update.
   */
  readonly keptUntil: EpochMs;
}

const IDS_PER_MS = 1_000;

export const getChangeTime = ({ id }: ChangeTerms): EpochMs => epochMs(Math.floor(id / IDS_PER_MS));

/**
 * Returns the ID and the times of a change that supersedes the `known` ones. Its ID is higher than theirs,
 * whatever the clock says.
 * @param ttlMs how long the change lasts; 0 to cancel the known changes
 * @param jitter in [0, 1)
 */
export function stampNextChange(
  known: readonly RuleChange[],
  ttlMs: DurationMs,
  now: EpochMs,
  jitter: number,
): Pick<RuleChange, "id" | "until" | "keptUntil"> {
  const at = Math.max(now, ...known.map((change) => getChangeTime(change) + 1));
  const until = ttlMs > 0 ? after(now, ttlMs) : NEVER;
  const keptUntil = known.reduce((last, change) => later(last, change.keptUntil), until);
  return { id: at * IDS_PER_MS + Math.floor(jitter * IDS_PER_MS), until, keptUntil };
}

/** Returns the newest change of each rule, with the latest `keptUntil` of all that rule's changes. */
export function keepNewestChanges<Change extends RuleChange>(changes: readonly Change[]): readonly Change[] {
  const byRule = new Map<string, Change>();
  for (const change of changes) {
    const known = byRule.get(change.ruleVersion) ?? change;
    const keptUntil = later(known.keptUntil, change.keptUntil);
    byRule.set(change.ruleVersion, { ...(change.id > known.id ? change : known), keptUntil });
  }
  return [...byRule.values()];
}

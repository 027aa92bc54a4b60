/**
 * A rule that somebody changed for a time. The rule keeps its version, so it keeps its owners and its counts.
 *
 *    a call of the API ──▶ every hub, which stores it ──FeedFrame──▶ isolates ──Ask──▶ owners
 *
 * Everybody keeps the change with the highest `id`, so one that comes late or twice does no harm. Everybody ends it by their own clock,
 * so nothing has to be awake then. To end it early is another change, whose time is over already.
 */
import { after, type DurationMs, type EpochMs, epochMs, later, NEVER } from "../time.ts";

/** The part of a change that owners go by. */
export interface Terms {
  /** When the change was made, in ms, and three more digits that set apart two of one moment. */
  readonly id: number;
  /** NEVER for a change that only ends the one before. */
  readonly until: EpochMs;
  readonly limit?: number | undefined;
  readonly blockForMs?: DurationMs | undefined;
}

export interface RuleChange extends Terms {
  readonly ruleVersion: string;
  /** The last end of this change and of those that it replaced. Until then somebody may still go by one of them, and has to be told. */
  readonly keptUntil: EpochMs;
  readonly mode?: "shadow" | "off" | undefined;
}

const IDS_PER_MS = 1_000;

export const madeAt = ({ id }: Terms): EpochMs => epochMs(Math.floor(id / IDS_PER_MS));

/**
 * The times of a change that follows these. It is newer than they are, whatever the clock says.
 * @param lastsMs 0 to end them
 * @param jitter in [0, 1)
 */
export function following(
  known: readonly RuleChange[],
  lastsMs: DurationMs,
  now: EpochMs,
  jitter: number,
): Pick<RuleChange, "id" | "until" | "keptUntil"> {
  const at = Math.max(now, ...known.map((one) => madeAt(one) + 1));
  const until = lastsMs > 0 ? after(now, lastsMs) : NEVER;
  const keptUntil = known.reduce((last, one) => later(last, one.keptUntil), until);
  return { id: at * IDS_PER_MS + Math.floor(jitter * IDS_PER_MS), until, keptUntil };
}

/** The newest change of each rule, kept for as long as any of that rule's. */
export function newest<Change extends RuleChange>(changes: readonly Change[]): readonly Change[] {
  const byRule = new Map<string, Change>();
  for (const one of changes) {
    const known = byRule.get(one.ruleVersion) ?? one;
    const keptUntil = later(known.keptUntil, one.keptUntil);
    byRule.set(one.ruleVersion, { ...(one.id > known.id ? one : known), keptUntil });
  }
  return [...byRule.values()];
}

/**
 * Penalties: the blocks of `block_for`. With a list of lengths, a client that is blocked again moves one step up the list, and each quiet
 * spell after a block takes it one step back. A spell lasts as long as the longest block.
 *
 *    block_for = ["1m", "10m", "1h"]     1m ──again──▶ 10m ──again──▶ 1h ──again──▶ 1h
 *                                           ◀─1h quiet─     ◀─1h quiet─
 */
import { after, between, type DurationMs, durationMs, type EpochMs, earlier, later, NEVER } from "../time.ts";
import type { Account } from "./account.ts";
import { getRequestLimit } from "./quota.ts";

/** A client's last penalty. */
export interface Penalty {
  readonly until: EpochMs;
  /** From then on the next penalty is the first of the list again. Each spell before that is one step up. */
  readonly forgottenAt: EpochMs;
  /** The limit of the request that earned it. A request with a higher limit ends the penalty. */
  readonly limit: number;
  /** The limit that a temporary change had put in its place. */
  readonly changedLimit?: number | undefined;
  /** It was earned under a rule that rejects nobody. */
  readonly shadow?: boolean | undefined;
}

/** The penalty of a client that is denied now; `undefined` if the rule has none, one is running, or the limit is not used up. */
export function penaltyOf(
  { policy, override, barredUntil, penalty, change }: Account,
  full: EpochMs,
  now: EpochMs,
): Penalty | undefined {
  const isNew =
    (policy.blockForMs ?? change?.blockForMs) !== undefined && barredUntil <= now && full !== NEVER;
  if (!isNew) return undefined;
  // Under a rule without `block_for` the length is that of the change alone.
  const { blockForMs = durationMs(1), blockAgainMs = [] } = policy;
  const lengths = [blockForMs, ...blockAgainMs];
  const spellMs = Math.max(...lengths);
  const spells = Math.ceil(Math.max(0, between(now, penalty?.forgottenAt ?? NEVER)) / spellMs);
  const step = Math.min(spells, blockAgainMs.length);
  // A change of the rule may make the penalty longer, but not beyond the change's own end.
  const changed =
    change?.blockForMs === undefined ? NEVER : earlier(after(now, change.blockForMs), change.until);
  const until = later(after(now, lengths[step] as DurationMs), changed);
  return {
    until,
    forgottenAt: after(until, durationMs(Math.min(step + 1, blockAgainMs.length) * spellMs)),
    limit: getRequestLimit({ policy, override }),
    ...(override === undefined && change?.limit !== undefined && { changedLimit: change.limit }),
    ...(policy.shadow === true && { shadow: true }),
  };
}

/** True if the client's bar is a penalty, and was not set by hand. */
export const isPenalty = ({ penalty, barredUntil }: Account): boolean => penalty?.until === barredUntil;

/** True if a temporary change to this limit allows more than the limit under which the client earned its penalty. */
export const exceedsPenalty = ({ penalty }: Account, limit: number): boolean =>
  penalty !== undefined && limit > (penalty.changedLimit ?? penalty.limit);

/** Ends a penalty, and forgets earlier ones. A block by hand stays. */
export function pardon(account: Account): void {
  if (isPenalty(account)) account.barredUntil = NEVER;
  account.penalty = undefined;
}

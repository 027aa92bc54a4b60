/** Keeps the ledger short, so that a row does not grow with the paid requests. */
import { sumCosts } from "../../spending.ts";
import { type EpochMs, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { sumRemainingMs } from "../quota/algorithms.ts";
import { getOwnLimit } from "../quota/period-quota.ts";
import { type Filter, isCounted, isHeld, isPurchase, setPostings } from "./ledger.ts";
import { countPlanUsage } from "./quota.ts";
import type { Ledger, Posting } from "./state.ts";

/** The maximum number of periods that are kept for refunds. It covers CREDIT_REFUND_TTL for periods of a day or longer. */
const PERIODS_MAX = 96;

const JOINED_FIELDS = ["source", "start", "end", "state", "ticket", "limit"] as const;

/** Joins the postings that no later event can tell apart, and drops the oldest periods. */
export function joinPostings(account: Account, ledger: Ledger, now: EpochMs): void {
  // The plan's usage cannot fall below what is settled, so an earlier limit up to that amount frees no quota.
  const settled = countPlanUsage(account, ledger) - sumCosts(account.leases.queue.expired);
  const ownLimit = getOwnLimit(account);
  const keepsLimit: Filter = (one) =>
    isCounted(one)
      ? one.limit > settled || one.limit === ownLimit
      : isHeld(one) || (one.state === "left" && one.end === ledger.start);
  const getWindows = (one: Posting): number | false =>
    one.end > now && (isCounted(one) || !isPurchase(one)) && sumRemainingMs(account.policy, one.at, now);

  const joined = new Set<Posting>();
  // A reservation's postings are compared only with each other.
  const groups = new Map<string | EpochMs, Posting[]>();
  for (const posting of ledger.postings) {
    let next = posting.limit === 0 || keepsLimit(posting) ? posting : { ...posting, limit: 0 };
    const group = groups.get(next.ticket || next.end) ?? [];
    const isAlike: Filter = (one) =>
      JOINED_FIELDS.every((field) => one[field] === next[field]) && getWindows(one) === getWindows(next);

    // Credits with different expiry times keep their order, because the last ones return first.
    const last = group.findLast(
      (one) => isAlike(one) || (one.until && next.until && one.until !== next.until),
    );
    if (last !== undefined && last.until === next.until) {
      joined.delete(last);
      next = { ...next, amount: next.amount + last.amount };
    }
    group.push(next);
    groups.set(next.ticket || next.end, group);
    joined.add(next);
  }

  const ends = joined.size > PERIODS_MAX ? [...new Set(ledger.postings.map(({ end }) => end))] : [];
  const droppedUntil = ends.sort((a, b) => b - a)[PERIODS_MAX] ?? NEVER;
  const kept = [...joined].filter((one) => one.end > droppedUntil || isHeld(one));
  setPostings(account, kept);
}

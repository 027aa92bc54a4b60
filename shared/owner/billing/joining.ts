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

/** Joins the postings that no later event can tell apart, and drops the oldest periods. */
export function joinPostings(account: Account, ledger: Ledger, now: EpochMs): void {
  const ends = [...new Set(ledger.postings.map(({ end }) => end))].sort((a, b) => b - a);
  const droppedUntil = ends[PERIODS_MAX] ?? NEVER;

  // The plan's usage cannot fall below what is settled, so an earlier limit up to that amount frees no quota.
  const settled = countPlanUsage(account, ledger) - sumCosts(account.leases.queue.expired);
  const ownLimit = getOwnLimit(account);
  const keepsLimit: Filter = (one) =>
    isCounted(one)
      ? one.limit > settled || one.limit === ownLimit
      : isHeld(one) || (one.state === "left" && one.end === ledger.start);

  const joined = new Set<Posting>();
  const latest = new Map<string, Posting>();
  for (const posting of ledger.postings) {
    const { source, end, state, ticket, at, until, amount } = posting;
    const limit = keepsLimit(posting) ? posting.limit : 0;
    const windows =
      end > now && (isCounted(posting) || !isPurchase(posting)) && sumRemainingMs(account.policy, at, now);
    const id = `${source} ${posting.start} ${end} ${state} ${ticket} ${limit} ${windows}`;

    // Credits with different expiry times keep their order, because the last ones return first.
    const last = latest.get(id);
    const before = last !== undefined && last.until === until && joined.delete(last) ? last.amount : 0;
    const next =
      before > 0 || limit !== posting.limit ? { ...posting, limit, amount: amount + before } : posting;
    latest.set(id, next);
    if (end > droppedUntil || isHeld(posting)) {
      joined.add(next);
    }
  }
  setPostings(account, [...joined]);
}

/** The most that can count against a client at a given time, in a world where nothing fails. */
import { COMMAND_MAX } from "../../../../shared/protocol/commands.ts";
import type { LimitValue } from "../../../../shared/protocol/limit.ts";
import { RECALL_MAX } from "../../../../shared/protocol/messages.ts";
import { gridOf } from "../../../../shared/rules/grid.ts";
import { epochMs, windowAt, windowStart } from "../../../../shared/time.ts";
import type { Isolate } from "../../isolate.ts";
import { SURVEY_MS } from "../../owner.ts";
import type { History } from "../history.ts";
import type { Entry, Ledger } from "../ledger.ts";

/** The longest that a reordered message falls behind, with a write. */
const REORDER_MS = 70;

interface Spend {
  readonly at: number;
  cost: number;
}

/**
 * True if a cost may not have fitted under one of the limits at some moment since a time.
 * @param except the request that is being judged
 */
export function wasFull(
  history: History,
  ledger: Ledger,
  limits: readonly LimitValue[],
  cost: number,
  since: number,
  except?: Entry,
): boolean {
  // The count grows only when a request arrives, or when an owner grants a lease.
  const moments = [...ledger.entries, ...ledger.holdings].map(({ from }) => from).filter((at) => at > since);
  return [history.now, since, ...moments].some((then) => {
    const spends = listSpends(history, ledger, then, except);
    return limits.some((limit) => countSpends(history, ledger, spends, limit, then) + cost > limit.capacity);
  });
}

const getLateMs = ({ network }: History): number => network.slowestWayMs + REORDER_MS;

/** What was allowed, what was still undecided, and what isolates held that could not be reached. Ordered by time. */
function listSpends(
  history: History,
  ledger: Ledger,
  then: number,
  except: Entry | undefined,
): readonly Spend[] {
  const lateMs = getLateMs(history);
  const resetAt = ledger.getLastReset(then) - lateMs;
  const allowed = ledger.allowed
    .filter(({ until }) => until > resetAt && until <= then)
    .map(({ until, charged }) => ({ at: until, cost: charged }));
  subtractRefunds(history, ledger, allowed, then);
  const spends: Spend[] = allowed;
  for (const entry of ledger.entries) {
    if (entry === except || entry.from > then) continue;
    const { isolate, until, charged, cost, queue } = entry;
    // A rejected request may have been granted its cost, and the owner learns only later that it was not used.
    const endsAt = until + (charged > 0 ? 0 : 2 * lateMs);
    // The slot of an evicted isolate is charged when it expires.
    const slotEndsAt = entry.from + (entry.rule.waitMax ?? 0) + 2 * COMMAND_MAX;
    if (queue !== undefined && !isolate.alive && (until > then || entry.paidBy === "slot"))
      spends.push({ at: Math.min(then, slotEndsAt), cost });
    else if (
      endsAt > then &&
      (isolate.alive || until < Number.POSITIVE_INFINITY || entry.from > then - COMMAND_MAX)
    )
      spends.push({ at: then, cost });
  }
  for (const { isolate, cost, from, reportedAt } of ledger.holdings)
    if (from <= then && reportedAt > then - lateMs && isUnreachable(history, isolate, from))
      spends.push({ at: Math.min(then, from + history.shape.window + RECALL_MAX), cost });
  return spends.sort((a, b) => a.at - b.at);
}

/** The documented exception: a lease counts as spent if its isolate does not answer when it is revoked. */
const isUnreachable = ({ network }: History, isolate: Isolate, since: number): boolean =>
  !isolate.alive || network.deafAt(isolate) >= since - network.newsMs;

/** Takes each refund off the oldest requests that counted then, which is the least that it can be worth later. */
function subtractRefunds(history: History, ledger: Ledger, allowed: readonly Spend[], then: number): void {
  const { shape, network } = history;
  const lateMs = getLateMs(history);
  // In a bucket, the refunded tokens may have flowed back already.
  if (shape.algorithm === "token-bucket") return;
  for (const refund of ledger.refunds) {
    const surveyedAt = refund.at - SURVEY_MS - lateMs;
    // An owner refunds only what it knows of, so all isolates must have been able to report in time.
    const isSurveyed =
      3 * network.slowestWayMs + 2 * REORDER_MS < SURVEY_MS &&
      ledger.allowed.every(
        ({ isolate, until }) => until > refund.at || !isUnreachable(history, isolate, surveyedAt),
      );
    if (refund.at > then || !isSurveyed) continue;
    const since = Math.max(refund.at - shape.window - lateMs, ledger.getLastReset(refund.at) - lateMs);
    let left = refund.cost;
    for (const spend of allowed) {
      const refunded = spend.at > since && spend.at < surveyedAt ? Math.min(left, spend.cost) : 0;
      spend.cost -= refunded;
      left -= refunded;
    }
  }
}

/** Counts by the algorithm's definition. The owner takes a request for as much younger as its report was under way. */
function countSpends(
  history: History,
  ledger: Ledger,
  spends: readonly Spend[],
  limit: LimitValue,
  then: number,
): number {
  const { shape } = history;
  const lateMs = getLateMs(history);
  if (shape.algorithm === "token-bucket") return countMissingTokens(history, ledger, spends, limit, then);
  const grid = gridOf(shape, ledger.tag.lo, epochMs(then));
  const start =
    shape.algorithm === "fixed-window"
      ? windowStart(grid, windowAt(grid, epochMs(then)))
      : then - shape.window;
  return spends.reduce((sum, { at, cost }) => (at >= start - lateMs ? sum + cost : sum), 0);
}

function countMissingTokens(
  history: History,
  ledger: Ledger,
  spends: readonly Spend[],
  { limit }: LimitValue,
  then: number,
): number {
  const { window } = history.shape;
  const lateMs = getLateMs(history);
  // Before the last override or temporary change, the bucket filled at the rate of that time, which is at least 1.
  const boundary = history.oracle.getLastBoundary(ledger, { from: then, until: history.now, errorMs: 2 });
  const getInflow = (from: number, until: number): number =>
    (Math.max(0, Math.min(until, boundary) - from) +
      Math.max(1, limit) * Math.max(0, until - Math.max(from, boundary))) /
    window;
  let [missing, last] = [0, 0];
  for (const { at, cost } of spends) {
    missing = Math.max(0, missing - getInflow(last, at)) + cost;
    last = at;
  }
  return Math.ceil(Math.max(0, missing - getInflow(last, then)) + (Math.max(1, limit) * lateMs) / window);
}

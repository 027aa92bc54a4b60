/** The most that can count against a client at a given time, in a world where nothing fails. */
import { COMMAND_TIMEOUT } from "../../../../shared/protocol/commands.ts";
import type { LimitValue } from "../../../../shared/protocol/limit.ts";
import { REVOKE_TIMEOUT } from "../../../../shared/protocol/messages.ts";
import type { Isolate } from "../../isolate.ts";
import { SURVEY_MS } from "../../owner.ts";
import type { WorldPlace } from "../../world.ts";
import type { History } from "../history.ts";
import { type Entry, type Ledger, sumCharged } from "../ledger.ts";

/** The longest that a reordered message falls behind, with a write. */
const REORDER_MS = 70;
/** What a survey takes besides its way: a hub gathers announcements, an isolate pauses, and two messages may be reordered. */
const SURVEY_SLACK_MS = 100 + 2 * REORDER_MS;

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
  // The count grows only when a request arrives, when an owner grants a lease, or when it is set.
  const moments = [
    ...[...ledger.entries, ...ledger.holdings].map(({ from }) => from),
    ...ledger.setCounts.map(({ at }) => at),
  ].filter((at) => at > since);
  return [history.now, since, ...moments].some((then) => {
    const spends = listSpends(history, ledger, then, except);
    return limits.some((limit) => countSpends(history, ledger, spends, limit, then) + cost > limit.capacity);
  });
}

const getLateMs = ({ network }: History): number => network.maxLatencyMs + REORDER_MS;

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
  const set = ledger.getSetCount(then);
  const spends: Spend[] = set === undefined ? allowed : [...allowed, set];
  for (const entry of ledger.entries) {
    if (entry === except || entry.from > then) {
      continue;
    }
    const { isolate, until, charged, cost } = entry;
    // A rejected request may have been granted its cost, and the owner learns only later that it was not used.
    const endsAt = until + (charged > 0 ? 0 : 2 * lateMs);
    if (
      endsAt > then &&
      (isolate.alive || until < Number.POSITIVE_INFINITY || entry.from > then - COMMAND_TIMEOUT)
    ) {
      spends.push({ at: then, cost });
    }
  }
  for (const { isolate, cost, from, reportedAt } of ledger.holdings) {
    if (from <= then && reportedAt > then - lateMs && isUnreachable(history, isolate, from)) {
      spends.push({ at: Math.min(then, from + history.shape.window + REVOKE_TIMEOUT), cost });
    }
  }
  return spends.sort((a, b) => a.at - b.at);
}

/** The documented exception: a lease counts as spent if its isolate does not answer when it is revoked. */
const isUnreachable = ({ network }: History, isolate: Isolate, since: number): boolean =>
  !isolate.alive || network.getLastDisconnectedAt(isolate) >= since - network.propagationMs;

/** Takes each refund off the oldest requests that counted then, which is the least that it can be worth later. */
function subtractRefunds(history: History, ledger: Ledger, allowed: readonly Spend[], then: number): void {
  const { window, algorithm } = history.shape;
  const lateMs = getLateMs(history);
  // In a bucket, the refunded tokens may have flowed back already.
  if (algorithm === "token-bucket") {
    return;
  }
  let refundedBefore = 0;
  for (const { at, cost } of ledger.refunds.filter((refund) => refund.at <= then)) {
    const resetAt = ledger.getLastReset(then);
    const surveyedAt = at - SURVEY_MS - lateMs;
    // An owner refunds only what it knows of: requests that still count, at isolates that can answer its survey in time.
    const since = Math.max(getWindowStart(history, ledger, at), resetAt) + lateMs;
    const known = ledger.allowed.filter(
      ({ isolate, from, until }) =>
        from > since && until < surveyedAt && answersSurvey(history, ledger, isolate, surveyedAt),
    );
    let left = Math.min(cost, sumCharged(known) - refundedBefore);
    refundedBefore += cost;
    for (const spend of allowed) {
      const refunded = spend.at > at - window - lateMs && left > 0 ? Math.min(left, spend.cost) : 0;
      spend.cost -= refunded;
      left -= refunded;
    }
  }
}

function answersSurvey(history: History, ledger: Ledger, isolate: Isolate, surveyedAt: number): boolean {
  const { world } = history;
  const { place } = isolate;
  const ownerPlace = history.getOwner(ledger)?.place ?? place;
  const { region } = world.places[place] as WorldPlace;
  const wayMs =
    world.hubDistance(ownerPlace, region) +
    world.hubDistance(place, region) +
    world.oneWayMs(place, ownerPlace);
  // A lease request that is out has to come back before the report can leave.
  const busyMs = 2 * world.oneWayMs(place, ownerPlace);
  return wayMs + busyMs + SURVEY_SLACK_MS < SURVEY_MS && !isUnreachable(history, isolate, surveyedAt);
}

function getWindowStart(history: History, ledger: Ledger, then: number): number {
  const { algorithm, window } = history.shape;
  return algorithm === "fixed-window" ? history.getPeriod(ledger, then).start : then - window;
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
  if (shape.algorithm === "token-bucket") {
    return countMissingTokens(history, ledger, spends, limit, then);
  }
  const start = getWindowStart(history, ledger, then);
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

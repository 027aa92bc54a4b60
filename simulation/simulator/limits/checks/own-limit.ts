/**
 * A request is allowed only within its own limit, or within its isolate's local allowance. Beyond that allowance it needs a grant. The
 * grant must fit under the request's limit beside everything that the owner had to know of then, whatever limits those requests had.
 * Only the local allowances of other isolates, `on_failure`, refunds and top-ups come on top. This holds under all faults and deploys.
 */
import type { LimitValue } from "../../../../shared/protocol/limit.ts";
import type { Request } from "../../request.ts";
import { type Entry, type Ledger, type Refund, type StatedRate, sumCharged } from "../ledger.ts";
import { getMaxCapacity, getTopUpRange, type Span } from "../oracle.ts";
import { describeEntry, LimitChecker } from "./checker.ts";

type Counted = Pick<Entry, "from" | "charged"> & Partial<Pick<Entry, "isolate" | "grantedAt">>;

export class OwnLimit extends LimitChecker {
  readonly name = "own-limit";
  /** The requests that fit only because usage above their limit does not consume a top-up. */
  readonly #paidByTopUp = new WeakSet<Counted>();

  override onDecision(request: Request): void {
    const { history } = this;
    const entry = history.getEntry(request);
    if (entry.paidBy !== "owner") {
      return;
    }
    const ledger = history.getLedger(request.client);
    const span = history.getSpan(ledger, entry.isolate, this.#getOldestKnowledge(entry));
    const limits = history.oracle.getLimits(ledger, entry, span);
    const problem =
      history.shape.algorithm === "token-bucket"
        ? this.#checkBucket(ledger, entry, limits, span)
        : this.#checkWindow(ledger, entry, limits, span);
    if (problem !== undefined) {
      this.fail(`${describeEntry(ledger, entry)} was allowed, ${problem}`);
    } else if (this.#isLeaseRevoked(ledger, entry)) {
      this.fail(`${describeEntry(ledger, entry)} was paid from a lease that a set count had revoked`);
    }
  }

  #isLeaseRevoked(ledger: Ledger, { isolate, from, grantReceivedAt }: Entry): boolean {
    const set = ledger.getSetCount(this.history.now);
    if (set === undefined || grantReceivedAt === undefined) {
      return false;
    }
    return grantReceivedAt < set.at && this.history.hasReceived(isolate, set.storedAt, from);
  }

  /** Overrides that ended before this time cannot have paid for the request. */
  #getOldestKnowledge({ isolate, from, grantedAt }: Entry): number {
    const announcedAt = from - this.history.network.propagationMs;
    const isInformed = this.history.hasReceived(isolate, grantedAt, from);
    return isInformed ? announcedAt : Math.min(from, grantedAt);
  }

  /** The requests and the set count that the owner had to count together with this one, since a time. */
  #getCounted(ledger: Ledger, entry: Entry, since: number): readonly Counted[] {
    const { history } = this;
    const resetAt = ledger.getLastReset(history.now);
    // A request that arrived before a reset may have been granted before it.
    const arrivedAfter = resetAt + history.getDrift(ledger, resetAt);
    const isSameCredit = (other: Entry): boolean =>
      other.isolate === entry.isolate && other.generation === entry.generation;
    const allowed = ledger.allowed.filter(
      (other) =>
        other.paidBy !== "fallback" &&
        other.from > since &&
        other.from > arrivedAfter &&
        (other.knownAt < entry.grantedAt ||
          other === entry ||
          (isSameCredit(other) && other.knownAt <= history.now)),
    );
    const set = ledger.getSetCount(history.now);
    if (set === undefined || set.at <= since || !allowed.includes(entry)) {
      return allowed;
    }
    // A lease from before a set count may be spent until its isolate has received the revocation.
    const isRevoked = history.hasReceived(entry.isolate, set.storedAt, entry.from);
    return entry.grantedAt > set.storedAt || isRevoked
      ? [{ from: set.at, charged: set.cost }, ...allowed]
      : allowed;
  }

  #checkWindow(ledger: Ledger, entry: Entry, limits: readonly LimitValue[], span: Span): string | undefined {
    const since = this.history.getWindowStart(ledger);
    const counted = this.#getCounted(ledger, entry, since);
    const refunded = sumRefunds(ledger, counted, since);
    const count = sumCharged(counted) - refunded;
    const limit = getMaxCapacity(limits);
    if (count <= limit && entry.cost <= limit) {
      return undefined;
    }

    this.#paidByTopUp.add(entry);
    const [, topUps] = getTopUpRange(ledger, span);
    const spent = sumCharged(counted.filter((one) => this.#paidByTopUp.has(one))) - refunded;
    return Math.max(spent, entry.cost) <= topUps && limit > 0
      ? undefined
      : `which makes ${count} of ${limit}`;
  }

  #checkBucket(ledger: Ledger, entry: Entry, limits: readonly LimitValue[], span: Span): string | undefined {
    const { history } = this;
    const { window } = history.shape;
    const boundary = history.oracle.getLastBoundary(ledger, span);
    // An owner forgets a client that has been idle for two windows, even if a lower limit would still see a debt.
    const since = Math.max(boundary + span.errorMs, history.now - 2 * window);
    const counted = this.#getCounted(ledger, entry, since);
    const driftMs = history.getDrift(ledger, since - window);
    const rates = this.#listRates(ledger, since, span.errorMs);
    const getExcess = ({ limit, capacity }: LimitValue): number => {
      let [missing, last] = [0, since];
      // Each request counts from its arrival at the earliest, and all of them count by now.
      const arrivals = [...counted.toSorted((a, b) => a.from - b.from), { from: history.now, charged: 0 }];
      for (const { from, charged } of arrivals) {
        // A debt of more than one window is forgiven.
        missing = Math.min(
          capacity + limit,
          Math.max(0, missing - getRefill(rates, limit, last, from) / window) + charged,
        );
        last = from;
      }
      return (
        Math.max(
          entry.cost,
          missing - sumRefunds(ledger, counted, since) - (getRate(rates, limit, since) * driftMs) / window,
        ) - capacity
      );
    };
    const excess = Math.min(...limits.map(getExcess));
    return excess <= 1e-6
      ? undefined
      : `with ${excess.toFixed(2)} too few tokens under ${JSON.stringify(limits)}`;
  }

  /**
   * Lists the limits that messages have stated since a time, and the operator's temporary changes of them. A request sees the
   * bucket as if its limit had always applied, but a change applies only from its start.
   */
  #listRates({ rates }: Ledger, since: number, errorMs: number): readonly Rate[] {
    const stated = rates.filter(({ until }) => until > since);
    const ruleUntil = Math.max(0, ...stated.filter(({ isNumber }) => !isNumber).map(({ until }) => until));
    const changed = this.history.oracle.made.map(({ change, at }) => ({
      limit: change.limit ?? 0,
      from: at,
      until: Math.min(ruleUntil, change.until + errorMs),
    }));
    return [...stated.map((rate) => ({ ...rate, from: 0 })), ...changed];
  }
}

type Rate = Omit<StatedRate, "isNumber">;

/** A lower limit slows a bucket only from the time at which it replaces the higher one. */
const getRate = (rates: readonly Rate[], limit: number, at: number): number =>
  Math.max(limit, ...rates.filter(({ from, until }) => from <= at && until > at).map((rate) => rate.limit));

/** Returns the tokens that a bucket gains between two times, multiplied by the window. */
function getRefill(rates: readonly Rate[], limit: number, from: number, until: number): number {
  const changes = rates.flatMap((rate) => [rate.from, rate.until]).filter((at) => at > from && at < until);
  const times = [from, ...changes.sort((a, b) => a - b)];
  return times.reduce(
    (sum, at, index) => sum + getRate(rates, limit, at) * Math.max(0, (times[index + 1] ?? until) - at),
    0,
  );
}

/**
 * Returns the most that refunds can have taken off the counted requests. A refund from before `since` counts too, but
 * only up to the cost that was paid from leases that it has covered.
 */
function sumRefunds({ refunds }: Ledger, counted: readonly Counted[], since: number): number {
  let [earlier, recent] = [0, 0];
  for (const refund of refunds) {
    if (refund.at >= since) {
      recent += refund.cost;
    } else {
      earlier = Math.min(
        earlier + refund.cost,
        Math.max(earlier, sumCharged(counted.filter((one) => isCovered(one, refund)))),
      );
    }
  }
  return earlier + recent;
}

/** An owner cannot know whether a lost lease is spent, and a refund must not be lost. It therefore covers that lease. */
const isCovered = ({ isolate, grantedAt = 0 }: Counted, { at, lost }: Refund): boolean =>
  grantedAt > 0 && grantedAt <= at && lost.some((other) => other === isolate);

/**
 * Compares what isolates spend with their leases and their reports. These checkers see only lease requests and replies.
 */
import { getUsageExpiry } from "../../../shared/calendar.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import type { LeaseReply, LeaseRequest } from "../../../shared/protocol/messages.ts";
import { after, durationMs, type EpochMs, later } from "../../../shared/time.ts";
import type { Isolate } from "../isolate.ts";
import type { Request } from "../request.ts";
import { Checker } from "./checker.ts";
import { type AllowedRequest, CLOCK_ROUNDING_MS, type ClientHistory } from "./ground-truth.ts";

/** The state of a source according to its latest lease request and reply. */
interface SourceState {
  /** The sequence number of the lease request in flight, or 0 after its reply. */
  seq: number;
  sentAt: EpochMs;
  epoch: number;
  spent: number;
  /** `spent` without what `on_failure` has allowed since. That cost does not reduce the grant of a waiting request. */
  paid: number;
  credit: number;
  until: EpochMs;
}

/**
 * An isolate spends at most its lease, or its local allowance of T − 1 + N per window. It gets that allowance again if
 * its clock is set back into a calendar period that had ended.
 */
export class SpendingWithinLease extends Checker {
  readonly name = "spending";
  readonly #state = new Map<string, SourceState>();
  /**
   * The source ids that an isolate has used for a client, newest last. It takes a new id after each eviction of the
   * client.
   */
  readonly #sources = new Map<Isolate, Map<string, readonly string[]>>();

  override onLeaseRequestSent(isolate: Isolate, leaseRequest: LeaseRequest, again: boolean): void {
    if (again) {
      return;
    }
    if (leaseRequest.seq === 1) {
      const sources = this.#sources.getOrInsertComputed(isolate, () => new Map());
      sources.set(getAccountName(leaseRequest), [
        ...(sources.get(getAccountName(leaseRequest)) ?? []),
        leaseRequest.source,
      ]);
    }
    const { source, seq, epochSeen, spent, credit } = leaseRequest;
    const sentAt = isolate.now();
    // A local allowance that a lease request states lasts as long as a lease.
    const {
      grid: { lengthMs: window },
      calendar,
    } = leaseRequest.rule;
    const expiry = getUsageExpiry({ window, calendar }, sentAt);
    // Restating a lease does not shorten it. An owner whose month has already begun grants leases that outlast the isolate's month.
    const previous = this.#state.get(source);
    const isRestated = previous !== undefined && credit <= previous.credit;
    const until = isRestated ? later(expiry, previous.until) : expiry;
    this.#state.set(source, { seq, sentAt, epoch: epochSeen, spent, paid: spent, credit, until });
  }

  override onReplyReceived(_isolate: Isolate, { source }: LeaseRequest, reply: LeaseReply): void {
    const state = this.#state.get(source);
    if (state?.seq !== reply.seq) {
      return;
    }
    state.seq = 0;
    if (reply.kind !== "granted" || reply.epoch < state.epoch) {
      return;
    }
    state.credit = reply.credit;
    state.until = after(state.sentAt, durationMs(reply.creditMs));
    state.epoch = reply.epoch;
  }

  override onDecision(request: Request, decision: Decision): void {
    const { isolate, client } = request;
    for (const index of this.truth.listChargedRules(request, decision)) {
      const history = this.truth.of(index, client);
      const one = history.admissions.at(-1);
      const record = this.truth.findRecord(isolate, history);
      const state = this.#findPayer(request, history, record?.source);
      if (state !== undefined) {
        state.spent += history.getCost(request);
        if (one?.isCovered === true) {
          state.paid += history.getCost(request);
        }
      }
      if (one?.isCovered !== true) {
        continue;
      }
      const now = isolate.now();
      // A reservation stays valid for its request, however long that request waits for another rule.
      const isGranted = request.waited && state !== undefined && state.paid <= state.credit;
      const isLeased = state !== undefined && state.spent <= state.credit && state.until > now;
      const isInFlight = !request.waited && record?.sender.isInFlight(now) === true;
      const localUsage = sumLocalUsage(history, one, request.waited ? request.at : Number.POSITIVE_INFINITY);
      const max = this.truth.getUnreportedAllowance(history.rule);
      if (isGranted || isLeased || (!isInFlight && localUsage <= max)) {
        continue;
      }
      this.fail(
        `${isolate.name} spent ${history.getCost(request)} of ${client}'s quota under ${history.rule.name}: ` +
          `${state === undefined ? "it had no lease" : `${state.spent} of ${state.credit}`}, ` +
          `and ${localUsage} of ${max} of its local allowance${isInFlight ? " while a lease request was in flight" : ""}`,
      );
    }
  }

  /** Returns the source that paid: the isolate's current record, or an evicted one if the request waited. */
  #findPayer(
    { isolate, waited }: Request,
    history: ClientHistory,
    source: string | undefined,
  ): SourceState | undefined {
    const { cost = 0, isCovered = false } = history.admissions.at(-1) ?? {};
    const current = source === undefined ? undefined : this.#state.get(source);
    if (!waited || !isCovered || (current !== undefined && current.paid + cost <= current.credit)) {
      return current;
    }
    const former = this.#sources.get(isolate)?.get(history.account) ?? [];
    const all = former.map((one) => this.#state.get(one));
    return all.findLast((state) => state !== undefined && state.paid + cost <= state.credit) ?? current;
  }
}

/**
 * Returns the cost that an isolate has allowed in the window that ends with `last`, inclusive. It omits what
 * `on_failure` allowed while the table had no slot for the client, because the isolate could not track that.
 * @param before the arrival time of a request that waited. Later requests did not count when its cost was reserved.
 */
function sumLocalUsage(history: ClientHistory, last: AllowedRequest, before: number): number {
  const { rule, admissions } = history;
  const { clock } = last.isolate;
  const start =
    history.getWindowStart(clock, last.at) +
    clock.getErrorSince(last.at - 2 * rule.window) +
    CLOCK_ROUNDING_MS;
  // The local allowance starts again when the clock is put back into a period that had ended.
  const since = Math.max(start, ...history.listPeriodRestarts(clock).filter((at) => at <= before));
  let sum = 0;
  for (const { at, isolate, generation, cost, isCovered } of admissions) {
    if (
      isolate === last.isolate &&
      generation <= last.generation &&
      (generation >= 0 || isCovered) &&
      at > since &&
      at <= before
    ) {
      sum += cost;
    }
  }
  return last.at <= before ? sum : sum + last.cost;
}

/** A request is charged once to each of its rules, or to none, so a lease request reports exactly the allowed cost. */
export class ExactReports extends Checker {
  readonly name = "charges";
  /** By source: the usage in its last lease request, and the number of allowed requests at that time. */
  readonly #reports = new Map<string, { readonly spent: number; readonly from: number }>();

  override onLeaseRequestSent(isolate: Isolate, leaseRequest: LeaseRequest, again: boolean): void {
    const history = this.truth.byAccount(getAccountName(leaseRequest));
    if (again || history === undefined) {
      return;
    }
    const { admissions, rule, client } = history;
    const before = this.#reports.get(leaseRequest.source);
    this.#reports.set(leaseRequest.source, { spent: leaseRequest.spent, from: admissions.length });
    const generation = this.truth.getGeneration(isolate, history);
    const sum = (isIncluded: (one: AllowedRequest) => boolean): number =>
      admissions
        .slice(before?.from)
        .filter((one) => one.isolate === isolate && one.generation === generation && isIncluded(one))
        .reduce((sum, { cost }) => sum + cost, before?.spent ?? 0);
    const max = sum(() => true);
    // The first lease request may omit expired usage. A request that waited may have been charged to a record that was
    // evicted since.
    const start = history.getWindowStart(isolate.clock, this.truth.world.scheduler.now);
    const clockErrorMs = isolate.clock.getErrorSince(start - rule.window) + CLOCK_ROUNDING_MS;
    const since = Math.max(start + clockErrorMs, ...history.listPeriodRestarts(isolate.clock));
    const least = sum(
      ({ at, waited }) => (before !== undefined || at >= since) && (generation === 0 || !waited),
    );
    if (leaseRequest.spent > max || leaseRequest.spent < least) {
      this.fail(
        `${leaseRequest.source} reported ${leaseRequest.spent} for ${client} under ${rule.name}, but had allowed ${max}`,
      );
    }
  }
}

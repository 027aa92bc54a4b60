/**
 * A client under its limit is never rejected, according to an exact record of its requests. Unused leases do not excuse
 * a rejection, unless an isolate that holds one is unreachable.
 */
import type { Decision } from "../../../shared/isolate/decision.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import { type LeaseReply, type LeaseRequest, REVOKE_TIMEOUT } from "../../../shared/protocol/messages.ts";
import { epochMs, windowAt, windowStart } from "../../../shared/time.ts";
import type { Isolate } from "../isolate.ts";
import type { ExecutedCommand, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import { Checker } from "./checker.ts";
import { endsAutoBan, getManualBanEnd } from "./command-history.ts";
import type { ClientHistory, RequestRecord } from "./ground-truth.ts";

/** What a reply has allowed an isolate to spend beyond its waiting requests. The times are virtual. */
interface Lease {
  readonly isolate: Isolate;
  readonly source: string;
  readonly cost: number;
  readonly from: number;
  /** When the owner replied to the isolate's next report, or when the lease stops counting. */
  until: number;
}

export class NoFalseRejections extends Checker {
  readonly name = "no-false-rejections";
  /** When each client's manual ban ends, and when a command last ended its automatic ban. */
  readonly #manualBanEnds = new Map<ClientHistory, number>();
  readonly #pardonedAt = new Map<ClientHistory, number>();
  readonly #leases = new Map<ClientHistory, Lease[]>();
  /** By source. */
  readonly #isolates = new Map<string, Isolate>();

  override onCommandExecuted({ clock }: Owner, { command, reply, at }: ExecutedCommand): void {
    const history = this.truth.byAccount(getAccountName(command));
    if (history === undefined || "error" in reply) {
      return;
    }
    const until = getManualBanEnd(command.action);
    if (until !== undefined) {
      this.#manualBanEnds.set(history, Math.max(at, until - clock.aheadMs));
    }
    if (endsAutoBan(command.action)) {
      this.#pardonedAt.set(history, at);
    }
  }

  override onLeaseRequestSent(isolate: Isolate, { source }: LeaseRequest): void {
    this.#isolates.set(source, isolate);
  }

  override onReplySent(_owner: Owner, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const { source, seq, spent, want } = leaseRequest;
    const history = this.truth.byAccount(getAccountName(leaseRequest));
    const isolate = this.#isolates.get(source);
    if (history === undefined || isolate === undefined || reply.kind !== "granted" || reply.seq !== seq) {
      return;
    }

    const { now } = this.truth.world.scheduler;
    const leases = this.#leases.getOrInsert(history, []);
    const last = leases.findLast((lease) => lease.source === source);
    if (last !== undefined) {
      last.until = Math.min(last.until, now);
    }

    // A lease can be spent for at most a window, and then counts for another.
    const cost = want.reduce((left, one) => (one <= left ? left - one : left), reply.credit - spent);
    leases.push({ isolate, source, cost, from: now, until: now + 2 * history.rule.window });
  }

  override onDecision(request: Request, { admitted, how, rule }: Decision): void {
    if (admitted || how === "degraded") {
      return;
    }
    const index = request.rules.find((one) => this.truth.world.rules[one] === rule) ?? 0;
    const history = this.truth.of(index, request.client);
    const { now } = this.truth.world.scheduler;
    const since = now - this.truth.propagationMs;
    // The isolate may have missed the announcement that ended the block.
    if (how === "blocked" && this.truth.getLastDisconnectedAt(request.isolate) > since) {
      return;
    }

    const cost = history.getCost(request);
    const { max, counted } = this.#measure(history, request, since, now);
    if (counted + cost <= max && !this.#mayBeBanned(history, since)) {
      this.fail(
        `${request.client} was rejected with a cost of ${cost} (${how}) at ${request.isolate.name} under ${rule.name}, although the limit is ${max} ` +
          `and at most ${counted} counted in the last ${Math.ceil(this.truth.propagationMs)} ms`,
      );
    }
  }

  /** True if a command has banned the client, or one of its requests has earned a ban, that lasts beyond `since`. */
  #mayBeBanned(history: ClientHistory, since: number): boolean {
    if ((this.#manualBanEnds.get(history) ?? 0) > since) {
      return true;
    }

    const { propagationMs, world } = this.truth;
    const { rule, changes, requests } = history;
    const banMs = Math.max(rule.blockFor ?? 0, ...changes.made.map(({ change }) => change.blockForMs ?? 0));
    const pardonedAt = this.#pardonedAt.get(history) ?? 0;
    const earliest = Math.max(since - banMs, pardonedAt < since ? pardonedAt : 0);
    const hasEarnedBan = ({ request, cost, from, until, isAdmitted }: RequestRecord): boolean => {
      if (isAdmitted || until < earliest) {
        return false;
      }
      const decidedAt = Math.min(until, world.scheduler.now);
      const { max, counted } = this.#measure(history, request, from - propagationMs, decidedAt);
      return counted + cost > max;
    };
    return banMs > 0 && requests.some(hasEarnedBan);
  }

  /** Returns the lowest limit and the highest count that a request may have met between two times. */
  #measure(
    history: ClientHistory,
    request: Request,
    since: number,
    until: number,
  ): { readonly max: number; readonly counted: number } {
    const quotas = history.orders
      .quotas(since, until)
      .flatMap((one) =>
        one.isOverride ? one : this.truth.listLimits(history, request.isolate, until, until),
      );
    const max = Math.min(...quotas.map(({ capacity }) => capacity));

    // The count grows only when a request arrives, or when an owner grants a lease.
    const starts = [...history.requests, ...(this.#leases.get(history) ?? [])].map(({ from }) => from);
    const moments = [since, ...starts.filter((at) => at >= since && at <= until)];
    return { max, counted: Math.max(...moments.map((then) => this.#countedAt(history, request, then))) };
  }

  /** Returns the cost that was allowed, undecided or lost at that time. */
  #countedAt(history: ClientHistory, except: Request, then: number): number {
    let open = 0;
    // A request that another rule rejected may have been granted here. The owner learns one round trip later that the
    // grant is unused.
    const backMs = 2 * this.truth.maxLatencyMs;
    for (const { request, cost, from, until, isAdmitted } of history.requests) {
      if (from <= then && until + (isAdmitted ? 0 : backMs) > then && request !== except) {
        open += cost;
      }
    }

    // A connected isolate returns its lease when it is revoked.
    const connectedSince = then - REVOKE_TIMEOUT - this.truth.propagationMs;
    let lost = 0;
    for (const { isolate, cost, from, until } of this.#leases.get(history) ?? []) {
      if (from <= then && until > then && this.truth.getLastDisconnectedAt(isolate) >= connectedSince) {
        lost += cost;
      }
    }
    return countUsageAt(history, then, this.truth.maxLatencyMs) + open + lost;
  }
}

/**
 * Returns the usage at that time, by the algorithm's definition. An owner dates usage late by the latency of its
 * report.
 */
function countUsageAt(history: ClientHistory, then: number, lateMs: number): number {
  const { rule, admissions, orders } = history;
  const grid = history.getAlignmentAt(then);
  const resetAt = (orders.resetBefore(then)?.at ?? 0) - lateMs;
  if (rule.algorithm === "token-bucket") {
    const flowed = (from: number, until: number): number =>
      orders.flowed(from, until, history.changes.slowest(from, until));
    let missing = 0;
    let last = 0;
    for (const { at, cost } of admissions) {
      if (at > then) {
        break;
      }
      if (at <= resetAt) {
        continue;
      }
      missing = Math.max(0, missing - flowed(last, at) / rule.window) + cost;
      last = at;
    }
    return Math.ceil(Math.max(0, missing - flowed(last, then - lateMs) / rule.window));
  }
  // The first millisecond of a fixed window belongs to it.
  const start = windowStart(grid, windowAt(grid, epochMs(then))) - lateMs;
  const isIn = (at: number): boolean =>
    rule.algorithm === "sliding-window" ? at > then - rule.window - lateMs : at >= start;
  return admissions.reduce(
    (sum, { at, cost }) => (isIn(at) && at > resetAt && at <= then ? sum + cost : sum),
    0,
  );
}

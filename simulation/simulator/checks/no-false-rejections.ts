/**
 * A client under its limit is never rejected, according to an exact record of its requests. Unused leases do not excuse
 * a rejection, unless an isolate that holds one is unreachable.
 */
import type { Decision } from "../../../shared/isolate/decision.ts";
import { type Account, getBannedUntil } from "../../../shared/owner/account.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import { REVOKE_TIMEOUT } from "../../../shared/protocol/messages.ts";
import { between, epochMs, windowAt, windowStart } from "../../../shared/time.ts";
import type { ExecutedCommand, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import { Checker } from "./checker.ts";
import { getBanEnd } from "./command-history.ts";
import type { ClientHistory } from "./ground-truth.ts";

/** The cost that isolates may have spent which did not respond to a revocation, from a virtual time on. */
interface LostLeases {
  readonly at: number;
  readonly cost: number;
}

export class NoFalseRejections extends Checker {
  readonly name = "no-false-rejections";
  readonly #bannedUntilByClient = new Map<ClientHistory, number>();
  readonly #lost = new Map<ClientHistory, LostLeases[]>();

  override onCommandExecuted({ clock }: Owner, done: ExecutedCommand): void {
    const history = this.truth.byAccount(getAccountName(done.command));
    const until = getBanEnd(done);
    const { now } = this.truth.world.scheduler;
    if (history !== undefined && until !== undefined) {
      this.#bannedUntilByClient.set(history, Math.max(now, until - clock.aheadMs));
    }
  }

  override onServed({ clock }: Owner, account: Account): void {
    const { policy, key, leases } = account;
    const history = this.truth.byAccount(`${policy.version}.${key}`);
    if (history === undefined) {
      return;
    }
    const { now } = this.truth.world.scheduler;
    const until = now + between(clock.now(), getBannedUntil(account));
    this.#bannedUntilByClient.set(history, Math.max(until, this.#bannedUntilByClient.get(history) ?? 0));
    // A connected isolate returns its lease when it is revoked.
    const connectedSince = now - REVOKE_TIMEOUT - this.truth.propagationMs;
    const isReceived = this.truth.world.isolates.every(
      (one) => this.truth.getLastDisconnectedAt(one) < connectedSince,
    );
    let cost = 0;
    for (const { isLost, unused, granted } of leases.all.values()) {
      if (isLost && !isReceived) {
        cost += unused + (granted?.cost ?? 0);
      }
    }
    const lost = this.#lost.get(history) ?? [];
    this.#lost.set(history, lost);
    if (lost.at(-1)?.cost !== cost) {
      lost.push({ at: now, cost });
    }
  }

  override onDecision(request: Request, { admitted, how, rule }: Decision): void {
    if (admitted || how === "degraded") {
      return;
    }
    const index = request.rules.find((one) => this.truth.world.rules[one] === rule) ?? 0;
    const history = this.truth.of(index, request.client);
    const cost = history.getCost(request);
    const { now } = this.truth.world.scheduler;
    const since = now - this.truth.propagationMs;
    const quotas = history.orders
      .quotas(since, now)
      .flatMap((one) => (one.isOverride ? one : this.truth.listLimits(history, request.isolate, now, now)));
    const max = Math.min(...quotas.map(({ capacity }) => capacity));
    if (cost > max || (this.#bannedUntilByClient.get(history) ?? 0) > since) {
      return;
    }
    // The isolate may have missed the announcement that ended the block.
    if (how === "blocked" && this.truth.getLastDisconnectedAt(request.isolate) > since) {
      return;
    }
    // The count grows only when a request arrives, or when an isolate does not respond to a revocation.
    const moments = [
      since,
      ...history.requests.map(({ from }) => from),
      ...(this.#lost.get(history) ?? []).map(({ at }) => at),
    ].filter((at) => at >= since);
    const counted = Math.max(...moments.map((then) => this.#countedAt(history, request, then)));
    if (counted + cost <= max) {
      this.fail(
        `${request.client} was rejected with a cost of ${cost} (${how}) at ${request.isolate.name} under ${rule.name}, although the limit is ${max} ` +
          `and at most ${counted} counted in the last ${Math.ceil(this.truth.propagationMs)} ms`,
      );
    }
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
    const lost = this.#lost.get(history)?.findLast(({ at }) => at <= then)?.cost ?? 0;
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

/**
 * Where nothing fails, a request is never rejected while the true count is under its own limit. A ban excuses a rejection, but
 * a penalty does not if the request lifts it, or if another request has. Leases of unreachable isolates count as spent.
 */
import type { Decision } from "../../../../shared/isolate/decision.ts";
import type { Accounts } from "../../../../shared/owner/accounts.ts";
import type { GrantReply, LeaseReply, LeaseRequest } from "../../../../shared/protocol/messages.ts";
import { isEnforced } from "../../../../shared/rules/enforced.ts";
import type { ExecutedCommand, Owner } from "../../owner.ts";
import type { Request } from "../../request.ts";
import { listWaiting } from "../history.ts";
import type { Entry, Ledger } from "../ledger.ts";
import { describeEntry, LimitChecker } from "./checker.ts";
import { wasFull } from "./count.ts";

interface Ban {
  readonly from: number;
  until: number;
  readonly penalty: GrantReply["penalty"];
}

export class NoFalseRejections extends LimitChecker {
  readonly name = "limit-no-false-rejections";
  readonly #bans = new Map<Ledger, Ban[]>();

  override onCommandDurable(_owner: Owner, { command: { key, action }, reply, at }: ExecutedCommand): void {
    const ledger = this.history.findLedger(key);
    if (ledger === undefined || "error" in reply) {
      return;
    }
    const bans = this.#bans.getOrInsert(ledger, []);
    // A top-up lifts a penalty.
    if (action.kind === "adjust" && ledger.topUps.at(-1)?.from === at) {
      for (const ban of bans) {
        if (ban.penalty !== undefined && ban.from < at) {
          ban.until = Math.min(ban.until, this.history.now);
        }
      }
    }
    if (action.kind !== "block" && action.kind !== "unblock" && action.kind !== "unban") {
      return;
    }
    for (const ban of bans) {
      if (ban.from < at) {
        ban.until = Math.min(ban.until, this.history.now);
      }
    }
    if (action.kind === "block") {
      bans.push({ from: at, until: action.until, penalty: undefined });
    }
  }

  override onReplySent(_owner: Owner, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const ledger = this.history.findSentRequest(leaseRequest)?.ledger;
    if (ledger === undefined || reply.kind !== "granted" || reply.penalty === undefined) {
      return;
    }
    const { now } = this.history;
    this.#bans.getOrInsert(ledger, []).push({
      from: now,
      until: now + (reply.barredMs ?? 0),
      penalty: reply.penalty,
    });
  }

  override onLeaseRequestsReceived(_accounts: Accounts, leaseRequests: readonly LeaseRequest[]): void {
    const { history } = this;
    for (const leaseRequest of leaseRequests) {
      const sent = history.findSentRequest(leaseRequest);
      if (sent === undefined || leaseRequest.want.length === 0) {
        continue;
      }
      const { ledger } = sent;
      const waiting = listWaiting(sent);
      for (const ban of this.#bans.getOrInsert(ledger, [])) {
        if (ban.until <= history.now || !waiting.every((entry) => this.#mustLift(ledger, entry, ban))) {
          continue;
        }
        ban.until = history.now;
        history.world.tally.features.pardon += 1;
      }
    }
  }

  #mustLift(ledger: Ledger, entry: Entry, { penalty, from }: Ban): boolean {
    if (penalty === undefined) {
      return false;
    }
    if (penalty.shadow === true && isEnforced(entry.rule)) {
      return true;
    }
    const { oracle, network } = this.history;
    const span = this.history.getSpan(ledger, entry.isolate, from - network.propagationMs);
    // A manual override outranks the request's limit.
    if (oracle.getOverrides(ledger, span).length > 0) {
      return false;
    }
    if (this.#isRaisedByChange(ledger, entry, from)) {
      return true;
    }
    // An isolate that has not seen the client's number goes by the rule.
    const limits = [
      ...oracle.getStatedLimits(ledger, entry),
      ...(entry.limit === "unknown" ? [entry.rule.limit] : []),
    ];
    return Math.min(...limits) > penalty.limit;
  }

  /** True if a temporary change since the ban gives the request a higher limit than the client has ever had. */
  #isRaisedByChange(ledger: Ledger, entry: Entry, bannedAt: number): boolean {
    const { oracle } = this.history;
    const [last, ...earlier] = oracle.made.toReversed();
    if (last?.change.limit === undefined || last.at < bannedAt || entry.limit !== "rule") {
      return false;
    }
    const raised = last.change.limit;
    const before = [
      ...earlier.map(({ change }) => change.limit ?? 0),
      ...ledger.statements.map(({ limit, rule }) =>
        typeof limit === "number" ? Number.POSITIVE_INFINITY : rule.limit,
      ),
    ];
    const limits = oracle.getRuleLimits(entry, this.history.getSpan(ledger, entry.isolate, entry.from));
    return raised > Math.max(...before) && limits.every(({ limit }) => limit === raised);
  }

  override onDecision(request: Request, { admitted, how }: Decision): void {
    const { history } = this;
    const entry = history.getEntry(request);
    if (admitted || how === "degraded") {
      return;
    }
    const ledger = history.getLedger(request.client);
    const { isolate, cost } = entry;
    const since = history.now - history.network.propagationMs;
    // The isolate may have missed the announcement that ended the block.
    if (how === "blocked" && history.network.getLastDisconnectedAt(isolate) > since) {
      return;
    }
    if (
      this.#bans
        .getOrInsert(ledger, [])
        .some((ban) => ban.until > since && !this.#mustLift(ledger, entry, ban))
    ) {
      return;
    }
    const limits = history.oracle.getLimits(ledger, entry, history.getSpan(ledger, isolate, since));
    if (!wasFull(history, ledger, limits, cost, since, entry)) {
      this.fail(
        `${describeEntry(ledger, entry)} was rejected (${how}) with remaining quota under ${JSON.stringify(limits)}`,
      );
    }
  }
}

/**
 * A ban lasts until the time that the owner named, across deploys and rollbacks. A penalty ends early only for a higher limit, for an
 * enforced rule if it was earned in shadow mode, or by a manual command, a top-up or a set count. A manual ban ends early only by another manual command.
 */
import { ACTIVE_TIMEOUT } from "../../../../shared/isolate/timeouts.ts";
import type { Accounts } from "../../../../shared/owner/accounts.ts";
import type { GrantReply, LeaseReply, LeaseRequest } from "../../../../shared/protocol/messages.ts";
import { isEnforced } from "../../../../shared/rules/enforced.ts";
import type { ExecutedCommand, Owner } from "../../owner.ts";
import type { Request } from "../../request.ts";
import type { SentRequest } from "../history.ts";
import type { Ledger, Statement } from "../ledger.ts";
import { describeEntry, LimitChecker } from "./checker.ts";

/** A ban as a command or a reply stated it. */
interface Ban {
  /** The owner stated it between these two times. */
  readonly statedAfter: number;
  readonly from: number;
  readonly until: number;
  /** `undefined` for a manual ban. */
  readonly penalty: GrantReply["penalty"];
  /** The limit that was in force for the rejected request. */
  readonly limitInForce: number;
}

/** Something that reached the owner and may lift a ban. */
interface Event {
  readonly at: number;
  readonly mayLift: (ban: Ban) => boolean;
}

export class Bans extends LimitChecker {
  readonly name = "bans";
  readonly #bans = new Map<Ledger, Ban[]>();
  readonly #events = new Map<Ledger, Event[]>();
  /** The temporary changes that each client's owner has confirmed. */
  readonly #knownChanges = new Map<Ledger, number[]>();

  /** True if the request may be allowed in spite of the ban. */
  #mayLift(ledger: Ledger, statement: Statement): Event["mayLift"] {
    const { oracle } = this.history;
    const stated = Math.max(...oracle.getStatedLimits(ledger, statement));
    const span = this.history.getSpan(ledger, statement.isolate, statement.from);
    const inForce =
      oracle.made.length > 0
        ? Math.max(...oracle.getOwnLimits(ledger, statement, span).map(({ limit }) => limit))
        : 0;
    return ({ penalty, limitInForce }) =>
      penalty !== undefined &&
      (stated > penalty.limit ||
        inForce > limitInForce ||
        (penalty.shadow === true && isEnforced(statement.rule)));
  }

  /** A message speaks for the requests and calls that its isolate had at about that time, and for no older ones. */
  #addMessage(ledger: Ledger, statements: readonly Statement[], changeId: number | undefined): void {
    const lifters = statements.map((statement) => this.#mayLift(ledger, statement));
    const isNewChange =
      changeId !== undefined && !this.#knownChanges.getOrInsert(ledger, []).includes(changeId);
    this.#events.getOrInsert(ledger, []).push({
      at: this.history.now,
      mayLift: (ban) => (isNewChange && ban.penalty !== undefined) || lifters.some((mayLift) => mayLift(ban)),
    });
  }

  override onLeaseRequestsReceived(_accounts: Accounts, leaseRequests: readonly LeaseRequest[]): void {
    for (const leaseRequest of leaseRequests) {
      const sent = this.history.findSentRequest(leaseRequest);
      if (sent !== undefined) {
        this.#addMessage(sent.ledger, listRecentRequests(sent), leaseRequest.change?.id);
      } else if (leaseRequest.sample !== undefined) {
        this.#addSample(leaseRequest);
      }
    }
  }

  /** A sample speaks for a recent request that was allowed locally, and that had the limit which the sample states. */
  #addSample({ key, codeLimit }: LeaseRequest): void {
    const ledger = this.history.findLedger(key);
    if (ledger === undefined || codeLimit === undefined) {
      return;
    }

    const since = this.history.now - ACTIVE_TIMEOUT;
    const sampled = ledger.entries.filter(
      ({ paidBy, limit, until }) => paidBy === "local" && limit === (codeLimit ?? "rule") && until >= since,
    );
    this.#addMessage(ledger, sampled, undefined);
  }

  override onCommandExecuted(
    _owner: Owner,
    { command: { key, action, change }, reply }: ExecutedCommand,
  ): void {
    const { history } = this;
    const ledger = history.findLedger(key);
    if (ledger === undefined) {
      return;
    }
    const isManual = action.kind === "block" || action.kind === "unblock" || action.kind === "unban";
    const isAdjusted =
      action.kind === "adjust" && action.type !== "refund" && "result" in reply && !reply.result.duplicate;
    if (isManual || isAdjusted || action.kind === "override") {
      this.#events.getOrInsert(ledger, []).push({
        at: history.now,
        mayLift: ({ penalty }) => isManual || penalty !== undefined,
      });
    }
    const senders = ledger.statements.filter((statement) => !("cost" in statement));
    this.#addMessage(ledger, senders, change?.id);
  }

  override onCommandDurable(
    { clock }: Owner,
    { command: { key, action }, reply, at }: ExecutedCommand,
  ): void {
    const ledger = this.history.findLedger(key);
    if (ledger === undefined || action.kind !== "block" || "error" in reply) {
      return;
    }
    const until = action.until - clock.aheadMs;
    this.#bans.getOrInsert(ledger, []).push({
      statedAfter: at + 1e-3,
      from: this.history.now,
      until,
      penalty: undefined,
      limitInForce: 0,
    });
  }

  override onReplySent(_owner: Owner, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const sent = this.history.findSentRequest(leaseRequest);
    if (sent === undefined || reply.kind !== "granted" || reply.seq !== leaseRequest.seq) {
      return;
    }
    const { barredMs, penalty, quota, changeId, retryMs } = reply;
    // A lease request may wait at the owner, and is judged by its own limit again when it is answered.
    if (leaseRequest.want.length > 0) {
      this.#addMessage(sent.ledger, listRecentRequests(sent), undefined);
    }
    if (changeId !== undefined) {
      this.#knownChanges.getOrInsert(sent.ledger, []).push(changeId);
    }
    if (barredMs === undefined || penalty === undefined || retryMs.length === 0) {
      return;
    }
    // A stale duplicate of the owner may still state a penalty that the real one has lifted.
    if (this.history.world.tally.faults.stale > 0) {
      return;
    }
    const limitInForce = reply.overrideMs === undefined ? (quota?.limit ?? 0) : 0;
    const ban = {
      statedAfter: sent.at,
      from: this.history.now,
      until: sent.at + barredMs,
      penalty,
      limitInForce,
    };
    this.#bans.getOrInsert(sent.ledger, []).push(ban);
  }

  /** True if a penalty may have been lifted since a time. */
  mayBeLifted(ledger: Ledger, penalty: GrantReply["penalty"], limitInForce: number, since: number): boolean {
    const ban = { statedAfter: since, from: since, until: since, penalty, limitInForce };
    return this.#mayBeLifted(ledger, ban);
  }

  #mayBeLifted(ledger: Ledger, ban: Ban): boolean {
    return this.#events
      .getOrInsert(ledger, [])
      .some(({ at, mayLift }) => at >= ban.statedAfter && mayLift(ban));
  }

  override onDecision(request: Request): void {
    const { history } = this;
    const entry = history.getEntry(request);
    if (entry.paidBy === undefined || entry.paidBy === "fallback") {
      return;
    }
    const ledger = history.getLedger(request.client);
    for (const ban of this.#bans.getOrInsert(ledger, [])) {
      if (ban.until <= history.now || ban.until - history.getDrift(ledger, ban.statedAfter) <= history.now) {
        continue;
      }
      const mustKnow = entry.grantedAt > ban.from || history.hasReceived(entry.isolate, ban.from, entry.from);
      // An isolate that has not seen the client's number goes by the rule, within its local allowance.
      const own =
        entry.limit === "unknown" && entry.paidBy === "local"
          ? [entry, { ...entry, limit: "rule" as const }]
          : [entry];
      if (!mustKnow || this.#mayBeLifted(ledger, ban) || own.some((one) => this.#mayLift(ledger, one)(ban))) {
        continue;
      }
      const kind = ban.penalty === undefined ? "a manual ban" : `the penalty ${JSON.stringify(ban.penalty)}`;
      this.fail(
        `${describeEntry(ledger, entry)} was allowed ${Math.round(ban.until - history.now)} ms before the end of ${kind}`,
      );
      return;
    }
  }
}

/** The requests that a lease request may speak for. */
export const listRecentRequests = ({ isolate, ledger, at }: SentRequest): readonly Statement[] => {
  const since = at - ACTIVE_TIMEOUT - isolate.clock.getErrorSince(at - 2 * ACTIVE_TIMEOUT);
  return ledger.entries.filter(
    (entry) => entry.isolate === isolate && entry.from <= at && entry.until >= since,
  );
};

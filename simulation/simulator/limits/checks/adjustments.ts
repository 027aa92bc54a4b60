/**
 * An adjustment is applied once, however often and however late it arrives. Its idempotency key is refused with another amount. Top-ups
 * add up within a period and end with it, and both owners and isolates report the raised limit. A set count becomes the counter.
 */
import type { Decision } from "../../../../shared/isolate/decision.ts";
import type { Adjustment, CommandResult } from "../../../../shared/protocol/commands.ts";
import type { LeaseReply, LeaseRequest } from "../../../../shared/protocol/messages.ts";
import type { ExecutedCommand, Owner } from "../../owner.ts";
import type { Request } from "../../request.ts";
import type { Ledger } from "../ledger.ts";
import { sumCharged } from "../ledger.ts";
import { getTopUpRange, type Span } from "../oracle.ts";
import { describeEntry, LimitChecker } from "./checker.ts";

export class Adjustments extends LimitChecker {
  readonly name = "adjustments";

  override onCommandDurable(_owner: Owner, done: ExecutedCommand): void {
    const { command, reply, at } = done;
    const { action, key } = command;
    const { history } = this;
    const ledger = history.findLedger(key);
    if (ledger === undefined || action.kind !== "adjust") {
      return;
    }
    const first = ledger.adjustments.get(action.id)?.command.action as Adjustment | undefined;
    const isReused = first !== undefined && first.amount !== action.amount;
    const subject = `${JSON.stringify(action)} for ${ledger.client}`;
    if ("error" in reply) {
      // A stale duplicate of the owner refuses without a write, and so without noticing that it is stale.
      const isExpected = reply.error === "key-reused" ? isReused : reply.error === "count-too-large";
      if (!isExpected && history.world.tally.faults.stale === 0) {
        this.fail(`${subject} was refused: ${reply.error}`);
      }
      if (isReused) {
        history.world.tally.features.reused += 1;
      }
      return;
    }
    const isDuplicate = ledger.adjustments.get(action.id) !== done;
    history.world.tally.features[
      isDuplicate ? "repeated" : (action.type as "top-up" | "set-count" | "refund")
    ] += 1;
    const { result } = reply;
    const { window } = history.shape;
    const { reserved, leased } = ledger.held.getAt(
      at,
      at - window - history.getDrift(ledger, at - 2 * window),
    );
    const held = reserved + leased;
    const problem =
      (isReused ? "was accepted, although its key had another amount" : undefined) ??
      (isDuplicate === (result.duplicate === true) ? undefined : `has duplicate: ${result.duplicate}`) ??
      this.#checkTopUp(ledger, result.topUp, history.getOwnerSpan(ledger, at)) ??
      (action.type === "set-count" && !isDuplicate ? checkCount(action.amount, result, held) : undefined);
    if (problem !== undefined) {
      this.fail(`${subject} ${problem}`);
    }
  }

  #checkTopUp(ledger: Ledger, reported: number | undefined, span: Span, excess = 0): string | undefined {
    const [min, max] = getTopUpRange(ledger, span);
    const amount = reported ?? 0;
    return amount >= min && amount <= max + (max > 0 ? excess : 0)
      ? undefined
      : `reports top-ups of ${amount} instead of ${min} to ${max}`;
  }

  /** Returns the most that the current period can have counted, including the leases of evicted isolates. */
  #getMaxUsage(ledger: Ledger): number {
    const { now, shape } = this.history;
    const since = now - 2 * shape.window;
    const { reserved, leased } = ledger.held.getAt(now, since);
    const recent = ledger.allowed.filter(({ from }) => from > since);
    const setCount = Math.max(0, ...ledger.setCounts.filter(({ at }) => at > since).map(({ cost }) => cost));
    return sumCharged(recent) + setCount + reserved + leased;
  }

  override onReplySent(_owner: Owner, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const { history } = this;
    const sent = history.findSentRequest(leaseRequest);
    // A stale duplicate of the owner has not seen the latest top-ups.
    if (sent === undefined || reply.kind !== "granted" || history.world.tally.faults.stale > 0) {
      return;
    }
    const { ledger, at } = sent;
    // For isolates, an unspent top-up also covers the usage above the limit.
    const excess = reply.topUp === undefined ? 0 : this.#getMaxUsage(ledger);
    const problem = this.#checkTopUp(ledger, reply.topUp?.amount, history.getOwnerSpan(ledger, at), excess);
    if (problem !== undefined) {
      this.fail(`the reply to ${leaseRequest.source} for ${ledger.client} ${problem}`);
    }
  }

  override onDecision(request: Request, { admitted, how, quotas: [quota] }: Decision): void {
    const { history } = this;
    const entry = history.getEntry(request);
    const ledger = history.getLedger(request.client);
    if (!history.nothingFails || !admitted || how !== "owner" || quota === undefined) {
      return;
    }
    if (ledger.topUps.length === 0 || entry.limit === "unknown") {
      return;
    }
    const span = history.getSpan(ledger, entry.isolate, entry.from - history.network.propagationMs);
    const limits = history.oracle.getLimits(ledger, entry, span).map(({ limit }) => limit);
    if (quota.limit < Math.min(...limits) || quota.limit > Math.max(...limits) + this.#getMaxUsage(ledger)) {
      this.fail(`${describeEntry(ledger, entry)} reports a limit of ${quota.limit} instead of ${limits}`);
    }
  }
}

/** Only quota that isolates still hold may come on top of a set count. */
function checkCount(amount: number, { count }: CommandResult, held: number): string | undefined {
  return count >= amount && count <= amount + held ? undefined : `leaves a count of ${count}`;
}

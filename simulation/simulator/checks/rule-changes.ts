/**
 * Without faults, a rule change reaches every connected isolate within a second, and any other isolate with its first
 * frame. No isolate or owner reverts to an older change, and a rule that is off or in shadow mode rejects nothing.
 * `max-overshoot.ts` and `no-false-rejections.ts` check the changed limits.
 */
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { Account } from "../../../shared/owner/account.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import type { LeaseReply, LeaseRequest } from "../../../shared/protocol/messages.ts";
import type { Isolate } from "../isolate.ts";
import type { Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import { Checker, type Report } from "./checker.ts";
import { CLOCK_ROUNDING_MS, type GroundTruth } from "./ground-truth.ts";

const DELIVERY_MS = 1_000;

export class RuleChangesApplied extends Checker {
  readonly name = "rule-changes";
  readonly #nothingFails: boolean;
  readonly #newest = new WeakMap<Account, number>();

  constructor(truth: GroundTruth, report: Report, nothingFails: boolean) {
    super(truth, report);
    this.#nothingFails = nothingFails;
  }

  override onArrival({ isolate, at }: Request): void {
    if (
      !this.#nothingFails ||
      this.truth.getLastDisconnectedAt(isolate) + this.truth.maxLatencyMs + CLOCK_ROUNDING_MS > at
    ) {
      return;
    }
    for (const changes of this.truth.ruleChanges) {
      const due = changes.made.findLast((one) => one.at + DELIVERY_MS <= at);
      if (due === undefined || due.change.keptUntil <= at + CLOCK_ROUNDING_MS) {
        continue;
      }
      if ((changes.getReceived(isolate, at)?.id ?? 0) < due.change.id) {
        this.fail(
          `${isolate.name} has not received a change that was made ${Math.round(at - due.at)} ms ago`,
        );
      }
    }
  }

  override onLeaseRequestSent(isolate: Isolate, leaseRequest: LeaseRequest, again: boolean): void {
    const received = this.truth
      .byAccount(getAccountName(leaseRequest))
      ?.changes.getReceived(isolate, this.truth.world.scheduler.now);
    if (again || received === undefined || received.keptUntil <= isolate.now() + isolate.clock.setBackMs) {
      return;
    }
    if ((leaseRequest.change?.id ?? 0) < received.id) {
      this.fail(`${isolate.name} sent a lease request with an older change than it has received`);
    }
  }

  override onServed({ name }: Owner, account: Account): void {
    const id = account.change?.id ?? 0;
    if (id < (this.#newest.get(account) ?? 0)) {
      this.fail(`${name} reverted to an older change`);
    }
    this.#newest.set(account, id);
  }

  override onReplySent({ name }: Owner, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    if (
      reply.kind === "granted" &&
      reply.seq === leaseRequest.seq &&
      (reply.changeId ?? 0) < (leaseRequest.change?.id ?? 0)
    ) {
      this.fail(`${name} replied to ${leaseRequest.source} with an older change than the request had`);
    }
  }

  override onDecision({ isolate, client }: Request, { admitted, rule }: Decision): void {
    const { rules, scheduler } = this.truth.world;
    const received = this.truth.ruleChanges[rules.indexOf(rule)]?.getReceived(isolate, scheduler.now);
    if (
      !admitted &&
      received?.mode !== undefined &&
      received.until > isolate.now() + isolate.clock.setBackMs
    ) {
      this.fail(`${isolate.name} rejected ${client} under ${rule.name}, whose mode is ${received.mode}`);
    }
  }
}

/**
 * The operations on a key that go to its owner. `createLimiter`, the service binding and the HTTP API all use them, each after
 * validating its own input. Every call throws `Unavailable` if the owner is unreachable, except as `#allowInOutage` describes.
 */

import type { Env } from "../../platform/env.ts";
import { createUncountedDecision } from "../../shared/isolate/decision.ts";
import type { Adjustment, CommandAction, CommandResult } from "../../shared/protocol/commands.ts";
import { roundCost } from "../../shared/rules/cost.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import { acquireSlot, newTicket } from "./acquire.ts";
import { assertAdjustable, hashIdempotencyKey } from "./adjustments.ts";
import { forbidRepeat, sendCommand } from "./command.ts";
import { Unavailable } from "./errors.ts";
import {
  describeRetry,
  getLargestCost,
  getOwnerReason,
  getResetAt,
  toLimitDecision,
} from "./limit-decision.ts";
import type { TurnRequest } from "./limit-request.ts";
import { type NamedKey, parseKeyHash } from "./named-key.ts";
import type { NamedKeys, ResolvedRequest } from "./named-keys.ts";
import type { AdjustmentDecision, LimitDecision } from "./results.ts";
import type { RuleLookup } from "./rule-names.ts";

/** The ticket in a receipt for which nothing was reserved, because the rule does not count the key. */
const NO_RESERVATION_TICKET = "0".repeat(16);

type QueueOptions = Pick<TurnRequest, "waitMs" | "holdMs" | "ticket">;

export class Operations {
  readonly #env: Env;
  readonly #rules: RuleLookup;
  readonly #keys: NamedKeys;

  constructor(env: Env, rules: RuleLookup, keys: NamedKeys) {
    this.#env = env;
    this.#rules = rules;
    this.#keys = keys;
  }

  #resolveKey({ index, key, limit, calendar, isLookup }: ResolvedRequest): NamedKey {
    return this.#keys.find(index, key, !isLookup, limit, calendar) as NamedKey;
  }

  /** Sends a command, and counts it towards the calls of the current request. */
  send(rule: Rule, key: NamedKey, action: CommandAction): Promise<CommandResult> {
    return sendCommand(this.#env, rule, key, action, this.#keys.background);
  }

  /**
   * Allows a request whose owner is unreachable, if a temporary change has stopped the rule from rejecting. Operators make such a
   * change to end an incident. Otherwise rethrows the error.
   */
  #allowInOutage({ index, rule }: ResolvedRequest, error: unknown): LimitDecision {
    if (!(error instanceof Unavailable) || this.#keys.getChangedMode(index) === undefined) throw error;
    return { admitted: true, how: "degraded", rule: rule.name, limit: rule.limit };
  }

  /** Returns the decision that the request would get, and charges nothing. */
  peek(request: ResolvedRequest): Promise<LimitDecision> {
    return this.#peek(request).catch((error: unknown) => this.#allowInOutage(request, error));
  }

  async #peek(request: ResolvedRequest): Promise<LimitDecision> {
    const { index, rule, key, cost } = request;
    const isAllowed = this.#keys.decideWithoutOwner(index, key);
    if (isAllowed !== undefined) return toLimitDecision(createUncountedDecision(rule, isAllowed), rule);
    const account = await this.send(rule, this.#resolveKey(request), { kind: "peek", cost });
    const now = epochMs(Date.now());
    const { remaining, retryAt } = account;
    const admitted = retryAt === null || !this.#keys.isEnforced(index);
    const tooLarge = cost > getLargestCost(rule, account.limit);
    return {
      admitted,
      how: "owner",
      rule: rule.name,
      limit: account.limit,
      ...(remaining !== undefined && { remaining }),
      resetAt: getResetAt(rule, account, now),
      ...(!admitted && { reason: getOwnerReason(account, tooLarge) }),
      ...(!admitted && !tooLarge && describeRetry(retryAt ?? now, now)),
    };
  }

  /**
   * Refunds the request's cost, but never more than was counted. The refund is local if only this isolate knows of the cost.
   */
  async refund(request: ResolvedRequest): Promise<LimitDecision> {
    const { index, rule, cost } = request;
    const named = this.#resolveKey(request);
    const quota = this.#keys.refundLocally(index, named.hash, cost);
    const base = { admitted: true, rule: rule.name } as const;
    if (quota !== undefined) {
      const { limit, remaining, resetAt } = quota;
      return { ...base, how: "credit", limit, remaining, resetAt };
    }
    const {
      limit,
      remaining = 0,
      resetAt,
    } = await forbidRepeat(
      this.send(rule, named, { kind: "refund", cost }),
      "the cost could be refunded twice",
    );
    return { ...base, how: "owner", limit, remaining, resetAt };
  }

  /** Tops up, sets or refunds the client's quota. The request's cost is the amount. */
  async adjust(
    request: ResolvedRequest,
    type: Adjustment["type"],
    idempotencyKey: string | undefined,
  ): Promise<AdjustmentDecision> {
    const { rule, cost: amount } = request;
    const id = idempotencyKey && hashIdempotencyKey(idempotencyKey);
    if (type === "refund" && id === undefined) return { ...(await this.refund(request)), duplicate: false };
    // If plans have separate counters, each one is adjusted, because the client may change its plan.
    const others = this.#rules
      .listCounters(rule.name)
      .filter((counter) => type !== "refund" && counter.rule.version !== rule.version);
    const targets = [request, ...others.map((counter) => ({ ...request, ...counter, limit: undefined }))];
    for (const target of targets) assertAdjustable(target.rule, type);
    const sent = Promise.all(
      targets.map((target) =>
        this.send(target.rule, this.#resolveKey(target), { kind: "adjust", type, amount, id }),
      ),
    );
    const [account] = (await (id === undefined ? forbidRepeat(sent, "it has no idempotency key") : sent)) as [
      CommandResult,
    ];
    const { limit, remaining = 0, duplicate = false } = account;
    const resetAt = getResetAt(rule, account, epochMs(Date.now()));
    return { admitted: true, how: "owner", rule: rule.name, limit, remaining, resetAt, duplicate };
  }

  /** Waits in the queue for quota, and reserves it until `settle`. */
  acquire(request: ResolvedRequest, options: QueueOptions): Promise<LimitDecision> {
    const ticket = options.ticket ?? newTicket();
    const acquired = this.#waitForSlot(request, { ...options, ticket }, epochMs(Date.now()));
    // The owner recognizes a repeat by its ticket, and the caller never learns a generated one.
    return options.ticket === undefined
      ? forbidRepeat(acquired, "the cost could be charged twice")
      : acquired;
  }

  /** Starts over, with the same ticket, whenever a temporary change of the rule begins or ends. */
  async #waitForSlot(
    request: ResolvedRequest,
    options: QueueOptions,
    since: EpochMs,
  ): Promise<LimitDecision> {
    const { index, rule, key, cost } = request;
    for (;;) {
      const named = this.#resolveKey(request);
      const isAllowed = this.#keys.decideWithoutOwner(index, key);
      const receipt = `${rule.version}.${named.hash}.${NO_RESERVATION_TICKET}`;
      if (isAllowed !== undefined)
        return {
          ...toLimitDecision(createUncountedDecision(rule, isAllowed), rule),
          ...(isAllowed && { receipt }),
        };
      const isEnforced = this.#keys.isEnforced(index);
      const isOutdated = (): boolean => this.#keys.getRuleChange(index)?.id !== named.change?.id;
      const decision: LimitDecision = await acquireSlot(this.#env, rule, named, {
        ...options,
        ...(!isEnforced && { waitMs: 0 }),
        ...{ cost, since, isOutdated, ctx: this.#keys.background },
      }).catch((error: unknown) => ({ ...this.#allowInOutage(request, error), receipt }));
      if (!decision.admitted && !isEnforced) {
        const { reason: _, retryAfterSeconds: __, ticket: ___, ...quota } = decision;
        return { ...quota, admitted: true, receipt };
      }
      if (decision.ticket === undefined || !isOutdated()) return decision;
    }
  }

  /**
   * Gives up a position in the queue. Otherwise the owner would keep it for the caller's next poll, and reject later callers whose
   * cost fits. If this call fails, the position stops blocking others after a second.
   */
  async leaveQueue(request: ResolvedRequest, ticket: string): Promise<void> {
    const action = { kind: "settle", ticket, cost: 0 } as const;
    await this.send(request.rule, this.#resolveKey(request), action).catch(() => undefined);
  }

  /** Settles a reservation, or corrects the charge of an expired one. Returns false if nothing changed. */
  async settle(receipt: string, cost: number | undefined): Promise<boolean> {
    const [version = "", hash = "", ticket = ""] = receipt.split(".");
    if (ticket === NO_RESERVATION_TICKET) return true;
    const rule = this.#rules.findByVersion(version);
    // The rule has been edited since, so it has new counters.
    if (rule === undefined) return false;
    const action = {
      kind: "settle",
      ticket,
      sentAt: epochMs(Date.now()),
      ...(cost !== undefined && { cost: roundCost(rule.cost * cost) }),
    } as const;
    const { turn } = await this.send(rule, parseKeyHash(hash), action);
    return turn?.state === "settled";
  }
}

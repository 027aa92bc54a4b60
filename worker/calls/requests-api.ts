/**
 * Decides requests for which the caller supplies the rule, the key and the cost. Every call throws
 * `BadRequest` if it is invalid, and `Unavailable` if the key's owner is unreachable.
 */

import type { Env } from "../../platform/env.ts";
import { createUncountedDecision, type Decision, type Quota } from "../../shared/isolate/decision.ts";
import { withLimit } from "../../shared/protocol/limit.ts";
import { getCapacity, type Rule } from "../../shared/rules/rule.ts";
import { type EpochMs, epochMs, secondsUntil } from "../../shared/time.ts";
import { acquireSlot, newTicket } from "./acquire.ts";
import { forbidRepeat, sendCommand } from "./command.ts";
import {
  type LimitRequest,
  parseAcquireRequest,
  parseCountedRequest,
  parseLimitRequest,
  parseSettlement,
  type TurnRequest,
} from "./limit-request.ts";
import { type NamedKey, parseKeyHash } from "./named-key.ts";
import type { NamedKeys, ResolvedRequest } from "./named-keys.ts";
import { refundCost } from "./refund.ts";
import type { LimitDecision, RuleQuota, SettlementResult } from "./results.ts";
import type { RuleLookup } from "./rule-names.ts";

export class RequestsApi {
  readonly #env: Env;
  readonly #rules: RuleLookup;
  readonly #keys: NamedKeys;

  constructor(env: Env, rules: RuleLookup, keys: NamedKeys) {
    this.#env = env;
    this.#rules = rules;
    this.#keys = keys;
  }

  /**
   * Counts a request and decides whether to allow it. With several rules, either all of them count it or none
   * does.
   */
  async limit(input: unknown): Promise<LimitDecision> {
    const requests = parseCountedRequest(input);
    const [firstInput] = requests;
    if (firstInput?.holdMs !== undefined) return this.#acquire(firstInput);
    const resolved = this.#resolveRequests(requests);
    const [first, ...others] = resolved;
    if (first !== undefined && first.cost < 0) return refundCost(this.#env, this.#keys, first);
    const decide = () => this.#keys.decide(resolved);
    let decision = await decide();
    if (
      firstInput?.drain === true &&
      !decision.admitted &&
      (await this.#drain(resolved as [ResolvedRequest]))
    )
      decision = await decide();
    if (first !== undefined && others.length === 0) return toLimitDecision(decision, first.rule);
    return { ...toLimitDecision(decision, decision.rule), quotas: decision.quotas.map(toRuleQuota) };
  }

  /** Uses up the client's remaining quota. Returns false if none remained. */
  async #drain([request]: readonly [ResolvedRequest]): Promise<boolean> {
    const { remaining: cost = 0 } = await this.#peek({ ...request, cost: 1 });
    if (cost > 0) await this.#keys.decide([{ ...request, cost }]);
    return cost > 0;
  }

  /** Waits in the queue for quota, and reserves it until `settle`. */
  async acquire(input: unknown): Promise<LimitDecision> {
    return this.#acquire(parseAcquireRequest(input));
  }

  #acquire(request: TurnRequest): Promise<LimitDecision> {
    const acquired = this.#waitForSlot(
      { ...request, ticket: request.ticket ?? newTicket() },
      epochMs(Date.now()),
    );
    // The owner recognizes a repeat by its ticket, and the caller never learns a generated one.
    return request.ticket === undefined
      ? forbidRepeat(acquired, "the cost could be charged twice")
      : acquired;
  }

  /** Starts over, with the same ticket, whenever a temporary change of the rule begins or ends. */
  async #waitForSlot(request: TurnRequest, since: EpochMs): Promise<LimitDecision> {
    const { index, rule } = this.#rules.resolve(request);
    for (;;) {
      const named = this.#keys.find(index, request.key, true) as NamedKey;
      const isAllowed = this.#keys.decideWithoutOwner(index, request.key);
      if (isAllowed !== undefined)
        return {
          ...toLimitDecision(createUncountedDecision(rule, isAllowed), rule),
          ...(isAllowed && { receipt: `${rule.version}.${named.hash}.${NO_RESERVATION_TICKET}` }),
        };
      const isOutdated = (): boolean => this.#keys.getRuleChange(index)?.id !== named.change?.id;
      const options = {
        ...request,
        cost: rule.cost * (request.cost ?? 1),
        since,
        isOutdated,
        ctx: this.#keys.background,
      };
      const decision = await acquireSlot(this.#env, rule, named, options);
      if (decision.ticket === undefined || !isOutdated()) return decision;
    }
  }

  /** Settles a reservation. A second call changes nothing. */
  async settle(input: unknown): Promise<SettlementResult> {
    const { receipt, cost } = parseSettlement(input);
    const [version = "", hash = "", ticket = ""] = receipt.split(".");
    if (ticket === NO_RESERVATION_TICKET) return { found: true };
    const rule = this.#rules.findByVersion(version);
    // The rule has been edited since, so it has new counters.
    if (rule === undefined) return { found: false };
    const action = {
      kind: "settle",
      ticket,
      sentAt: epochMs(Date.now()),
      ...(cost !== undefined && { cost: rule.cost * cost }),
    } as const;
    const { turn } = await sendCommand(this.#env, rule, parseKeyHash(hash), action, this.#keys.background);
    return { found: turn?.state === "settled" };
  }

  /** Returns what `limit` would return. Calls the key's owner, and charges nothing. */
  async peek(input: unknown): Promise<LimitDecision> {
    const decisions = await Promise.all(
      this.#resolveRequests(parseLimitRequest(input)).map((request) => this.#peek(request)),
    );
    const [first] = decisions as [LimitDecision];
    if (decisions.length === 1) return first;
    const quotas = decisions.flatMap(({ rule, limit, remaining, resetAt = 0 }) =>
      remaining === undefined ? [] : [{ rule, limit, remaining, resetAt }],
    );
    return { ...(decisions.find(({ admitted }) => !admitted) ?? first), quotas };
  }

  async #peek({ index, rule, key, cost }: ResolvedRequest): Promise<LimitDecision> {
    const isAllowed = this.#keys.decideWithoutOwner(index, key);
    if (isAllowed !== undefined) return toLimitDecision(createUncountedDecision(rule, isAllowed), rule);
    const named = this.#keys.find(index, key, true) as NamedKey;
    const account = await sendCommand(this.#env, rule, named, { kind: "peek", cost }, this.#keys.background);
    const now = epochMs(Date.now());
    const { remaining, retryAt } = account;
    const admitted = retryAt === null;
    const tooLarge =
      cost > Math.max(getCapacity(rule), getCapacity(withLimit(rule, account.limit, rule.window)));
    return {
      admitted,
      how: "owner",
      rule: rule.name,
      limit: account.limit,
      ...(remaining !== undefined && { remaining }),
      resetAt: account.resetAt,
      ...(!admitted && !tooLarge && { retryAfterSeconds: Math.max(1, secondsUntil(retryAt ?? now, now)) }),
    };
  }

  /** Resolves the rule of each request, and sorts the requests by rule index. */
  #resolveRequests(requests: readonly LimitRequest[]): readonly ResolvedRequest[] {
    const resolved = requests.map((request) => {
      const { index, rule } = this.#rules.resolve(request);
      return { index, rule, key: request.key, cost: rule.cost * (request.cost ?? 1) };
    });
    return resolved.toSorted((a, b) => a.index - b.index);
  }
}

const toRuleQuota = ({ rule, limit, remaining, resetAt }: Quota): RuleQuota => ({
  ...{ rule: rule.name, limit, remaining, resetAt },
});

/** The ticket in a receipt for which nothing was reserved, because the rule does not count the key. */
const NO_RESERVATION_TICKET = "0".repeat(16);

function toLimitDecision(decision: Decision, rule: Rule): LimitDecision {
  const quota = decision.quotas.find((candidate) => candidate.rule === rule);
  const now = epochMs(Date.now());
  return {
    admitted: decision.admitted,
    how: decision.how,
    rule: rule.name,
    limit: quota?.limit ?? rule.limit,
    ...(quota !== undefined && { remaining: quota.remaining, resetAt: quota.resetAt }),
    ...(!decision.admitted &&
      decision.isDenyListed !== true &&
      decision.tooLarge !== true && { retryAfterSeconds: Math.max(1, secondsUntil(decision.retryAt, now)) }),
  };
}

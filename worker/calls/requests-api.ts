/**
 * The operations of the HTTP API and the service binding on requests. It validates their input, and passes it on to
 * `operations.ts`. Every call throws `BadRequest` if it is invalid, and `Unavailable` if the key's owner is unreachable.
 */

import type { Env } from "../../platform/env.ts";
import { ceilCost, roundCost } from "../../shared/rules/cost.ts";
import { resolveAnchor } from "./anchor.ts";
import { toLimitDecision, toRuleQuota } from "./limit-decision.ts";
import {
  type LimitRequest,
  parseAcquireRequest,
  parseCountedRequest,
  parseLimitRequest,
  parseSettlement,
  type TurnRequest,
} from "./limit-request.ts";
import type { NamedKeys, ResolvedRequest } from "./named-keys.ts";
import { Operations } from "./operations.ts";
import type { LimitDecision, SettlementResult } from "./results.ts";
import type { RuleLookup } from "./rule-names.ts";

export class RequestsApi {
  readonly #rules: RuleLookup;
  readonly #keys: NamedKeys;
  readonly #operations: Operations;

  constructor(env: Env, rules: RuleLookup, keys: NamedKeys) {
    this.#rules = rules;
    this.#keys = keys;
    this.#operations = new Operations(env, rules, keys);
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
    if (first !== undefined && first.cost < 0)
      return this.#operations.refund({ ...first, cost: -first.cost });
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
    const { remaining: cost = 0 } = await this.#operations.peek({ ...request, cost: 1 });
    if (cost > 0) await this.#keys.decide([{ ...request, cost }]);
    return cost > 0;
  }

  /** Waits in the queue for quota, and reserves it until `settle`. */
  async acquire(input: unknown): Promise<LimitDecision> {
    return this.#acquire(parseAcquireRequest(input));
  }

  #acquire(request: TurnRequest): Promise<LimitDecision> {
    return this.#operations.acquire(this.#resolveRequest(request), request);
  }

  /** Settles a reservation. A second call changes nothing. */
  async settle(input: unknown): Promise<SettlementResult> {
    const { receipt, cost } = parseSettlement(input);
    return { found: await this.#operations.settle(receipt, cost && ceilCost(cost)) };
  }

  /** Returns what `limit` would return. Calls the key's owner, and charges nothing. */
  async peek(input: unknown): Promise<LimitDecision> {
    const decisions = await Promise.all(
      this.#resolveRequests(parseLimitRequest(input)).map((request) => this.#operations.peek(request)),
    );
    const [first] = decisions as [LimitDecision];
    if (decisions.length === 1) return first;
    const quotas = decisions.flatMap(({ rule, limit, remaining, resetAt = 0 }) =>
      remaining === undefined ? [] : [{ rule, limit, remaining, resetAt }],
    );
    return { ...(decisions.find(({ admitted }) => !admitted) ?? first), quotas };
  }

  #resolveRequest(request: LimitRequest): ResolvedRequest {
    const { index, rule } = this.#rules.resolve(request);
    const { key, cost = 1 } = request;
    // A refund is rounded like the cost that it gives back.
    return {
      index,
      rule,
      key,
      calendar: resolveAnchor(rule, request.anchor),
      cost: Math.sign(cost) * roundCost(rule.cost * ceilCost(Math.abs(cost))),
    };
  }

  /** Resolves the rule of each request, and sorts the requests by rule index. */
  #resolveRequests(requests: readonly LimitRequest[]): readonly ResolvedRequest[] {
    return requests.map((request) => this.#resolveRequest(request)).toSorted((a, b) => a.index - b.index);
  }
}

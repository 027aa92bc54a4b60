/**
 * All operations for which the caller supplies the rule name and the key, instead of having them read from an
 * HTTP request. Both the service binding (`service-binding.ts`) and the HTTP API (`api.ts`) use this class,
 * which they call `api`.
 *
 *    requests (limit, peek) ──┐                                  ┌▶ this isolate's limiter
 *    accounts (block, reset) ─┼▶ resolve the rule and the key ───┤
 *    people (find, forget) ───┘                                  └▶ the key's owner: command.ts
 */

import type { Env } from "../../platform/env.ts";
import type { Region } from "../../shared/places/region.ts";
import { roundCost } from "../../shared/rules/cost.ts";
import { resolveAnchor } from "../../worker/calls/anchor.ts";
import { parseKey, parseUsageRecord } from "../../worker/calls/limit-request.ts";
import { NamedKeys } from "../../worker/calls/named-keys.ts";
import { RequestsApi } from "../../worker/calls/requests-api.ts";
import type { Claim } from "../../worker/calls/results.ts";
import { RuleLookup } from "../../worker/calls/rule-names.ts";
import type { ClientConnection, RuleHost } from "../../worker/limiter.ts";
import type { WaitUntilContext } from "../../worker/owners/wait-until.ts";
import { createUsageReader, findUsageKey } from "../usage/previous-secret.ts";
import type { UsageReport } from "../usage/report-types.ts";
import { AccountsApi } from "./accounts-api.ts";
import { AdjustmentsApi } from "./adjustments-api.ts";
import { ClientSearch } from "./client-search.ts";
import { HubsApi } from "./hubs-api.ts";
import { ListsApi } from "./lists-api.ts";
import { fetchUsage } from "./usage.ts";

export class LimiterApi {
  readonly rules: RuleLookup;
  readonly requests: RequestsApi;
  readonly accounts: AccountsApi;
  readonly adjustments: AdjustmentsApi;
  readonly clientSearch: ClientSearch;
  readonly hubs: HubsApi;
  readonly lists: ListsApi;
  readonly #limiter: RuleHost;
  readonly #keys: NamedKeys;
  readonly #env: Env;

  /**
   * @param limiter a limiter, or all limiters of the Worker
   * @param background the `waitUntil` context of the current call
   * @param region the region whose hub is queried
   */
  constructor(
    limiter: RuleHost,
    env: Env,
    background: WaitUntilContext,
    region: Region,
    connection?: ClientConnection,
  ) {
    this.#limiter = limiter;
    this.#env = env;
    this.#keys = new NamedKeys(limiter, background, connection);
    this.rules = new RuleLookup(limiter.rules);
    this.requests = new RequestsApi(env, this.rules, this.#keys);
    this.accounts = new AccountsApi(env, this.rules, this.#keys);
    this.adjustments = new AdjustmentsApi(env, this.rules, this.#keys);
    this.lists = new ListsApi({ env, region, keys: this.#keys }, this.rules);
    this.clientSearch = new ClientSearch(env, limiter, this.#keys, this.accounts, this.lists);
    this.hubs = new HubsApi(env, background, region);
  }

  /**
   * Lists the claimed keys.
   * @param rule defaults to all rules
   */
  listClaims(rule: string | undefined): Promise<readonly Claim[]> {
    const rules =
      rule === undefined ? this.#limiter.rules : this.rules.listByName(rule).map((entry) => entry.rule);
    return this.hubs.fetchClaims(rules);
  }

  /**
   * Reports the clients' usage under a rule that records usage.
   * @param query `from`, `to`, `by`, `anchor` and `at`
   */
  async getUsage(
    rule: string,
    key: string | undefined,
    query: Readonly<Record<string, unknown>>,
  ): Promise<UsageReport> {
    const { index, rule: usageRule } = this.rules.getUsageRule(rule);
    this.#keys.requireUsage(index);
    const located = this.#limiter.locate(index);
    const client = key === undefined ? undefined : findUsageKey(located, parseKey(key));
    const read = await createUsageReader(this.#env, located, key);
    return fetchUsage({ env: this.#env, key: client, read }, usageRule, query);
  }

  /** Records usage that happened elsewhere. */
  recordUsage(input: unknown): void {
    const { rule: name, key, amount, anchor } = parseUsageRecord(input);
    const { index, rule } = this.rules.getUsageRule(name);
    this.#keys.recordUsage(index, key, roundCost(amount), resolveAnchor(rule, anchor));
  }
}

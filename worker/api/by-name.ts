/**
 * Everything that a caller may do by name. The service binding (`service-binding.ts`) and the HTTP API (`api.ts`) are two ways to it.
 *
 *   requests ─┐                                                          ┌▶ this isolate's limiter
 *   accounts ─┼▶ rules (which rule is meant) and keys (which client is) ─┤
 *   people ───┘                                                          └▶ the client's owner: command.ts
 */
import type { Env } from "../../coordinator/env.ts";
import type { Region } from "../../shared/places/region.ts";
import type { ClientConnection, Limiter } from "../limiter.ts";
import type { Background } from "../owners/courier.ts";
import { AccountsByName } from "./accounts-by-name.ts";
import type { Claim } from "./answers.ts";
import { Hubs } from "./hubs.ts";
import { readKey, readRecord } from "./limit-request.ts";
import { NamedKeys } from "./named-keys.ts";
import { People } from "./people.ts";
import { RequestsByName } from "./requests-by-name.ts";
import { RuleNames } from "./rule-names.ts";
import { readPeriod, type UsageReport, usageOf } from "./usage.ts";

export class ByName {
  readonly rules: RuleNames;
  readonly requests: RequestsByName;
  readonly accounts: AccountsByName;
  readonly people: People;
  readonly hubs: Hubs;
  readonly #limiter: Limiter;
  readonly #keys: NamedKeys;
  readonly #env: Env;

  /**
   * @param background of the call that it serves
   * @param region whose hub is asked
   */
  constructor(
    limiter: Limiter,
    env: Env,
    background: Background,
    region: Region,
    connection?: ClientConnection,
  ) {
    this.#limiter = limiter;
    this.#env = env;
    this.#keys = new NamedKeys(limiter, background, connection);
    this.rules = new RuleNames(limiter.rules);
    this.requests = new RequestsByName(env, this.rules, this.#keys);
    this.accounts = new AccountsByName(env, this.rules, this.#keys);
    this.people = new People(env, limiter.rules, this.#keys, this.accounts);
    this.hubs = new Hubs(env, background, region);
  }

  /** Keys that owners count for everyone. @param rule all unless given */
  claims(rule: string | undefined): Promise<readonly Claim[]> {
    const rules = rule === undefined ? this.#limiter.rules : this.rules.named(rule).map((one) => one.rule);
    return this.hubs.claims(rules);
  }

  /** Tells how much clients used under a rule that keeps usage. @param query `from`, `to` and `by` */
  usage(
    rule: string,
    key: string | undefined,
    query: Readonly<Record<string, unknown>>,
  ): Promise<UsageReport> {
    const { index } = this.rules.metered(rule);
    const client = key === undefined ? undefined : this.#keys.usageKey(index, readKey(key));
    return usageOf(this.#env, rule, readPeriod(query), client);
  }

  /** Adds what a client used elsewhere. */
  record(input: unknown): void {
    const { rule, key, amount } = readRecord(input);
    this.#keys.record(this.rules.metered(rule).index, key, amount);
  }
}

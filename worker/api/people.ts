/** Finds people, and deletes what is kept of them. A person is named by a value, such as an address, and seldom by where a rule reads it. */
import type { Env } from "../../coordinator/env.ts";
import { quote } from "../../shared/quote.ts";
import { PREFLIGHTS } from "../../shared/rules/requested.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { FoundClient } from "../../shared/telemetry/live.ts";
import type { AccountsByName } from "./accounts-by-name.ts";
import { type ForgetResult, forget } from "./forget.ts";
import { BadRequest } from "./limit-request.ts";
import type { NamedKey, NamedKeys } from "./named-keys.ts";
import { findUnreached, type UnreachedRule } from "./unreached.ts";

/** The response to `POST /v1/forget`. */
export interface Erasure {
  readonly found: ForgetResult;
  /** False if some rules may still hold data of the client. */
  readonly complete: boolean;
  readonly unreached: readonly UnreachedRule[];
}

export class People {
  readonly #env: Env;
  readonly #rules: readonly Rule[];
  readonly #keys: NamedKeys;
  readonly #accounts: AccountsByName;

  constructor(env: Env, rules: readonly Rule[], keys: NamedKeys, accounts: AccountsByName) {
    this.#env = env;
    this.#rules = rules;
    this.#keys = keys;
    this.#accounts = accounts;
  }

  /**
   * Looks for a client under every rule, by the key as a person has it. Gives its hash and its accounts under each rule; no accounts where
   * owners are out of reach.
   */
  async find(text: string): Promise<readonly FoundClient[]> {
    const firstOfName = this.#rules.flatMap((rule, index) =>
      this.#rules.findIndex(({ name }) => name === rule.name) === index ? [index] : [],
    );
    const found = await Promise.all(firstOfName.map((index) => this.#find(index, text)));
    return found.filter((one) => one !== undefined);
  }

  /** Several keys of a rule may be meant by a value: takes the first that has a count. */
  async #find(index: number, text: string): Promise<FoundClient | undefined> {
    const rule = this.#rules[index]?.name ?? "";
    // Several of the keys may be the same client: its owner is asked once.
    const keys = new Map(
      this.#textsOf(index, text).map((key) => [this.#keys.find(index, key, false)?.hash, key]),
    );
    const found = await Promise.all(
      Array.from(keys, async ([hash, key]) => {
        return hash && { rule, hash, key, accounts: await this.#accounts.inspect(rule, key).catch(() => []) };
      }),
    );
    const possible = found.filter((one) => typeof one === "object");
    const isKnown = ({ accounts }: FoundClient): boolean =>
      accounts.some(({ count, blockedUntil, override }) => count > 0 || blockedUntil || override);
    return possible.find(isKnown) ?? possible[0];
  }

  /** All keys of a rule that may be meant by a value. A request without the part that the rule counts by is counted by its address. */
  #textsOf(index: number, text: string): readonly string[] {
    const part = this.#rules[index]?.key[0];
    return text.startsWith(`${part}=`) ? [text] : [`${part}=${text}`, text, `ip=${text}`];
  }

  /** Erases a client under every rule where the text determines its keys, and names the other rules. */
  async forget(text: string): Promise<Erasure> {
    const isValid = (index: number): boolean => this.#keys.find(index, text, false) !== undefined;
    const clients = this.#rules.map((rule, index) => {
      const texts = this.#textsOf(index, text).flatMap((one) => [
        one,
        ...PREFLIGHTS.map((prefix) => prefix + one),
      ]);
      const named = texts.flatMap((one) => this.#keys.find(index, one, false) ?? []);
      const usage = texts.flatMap((one) => this.#keys.usageKey(index, one) ?? []);
      return { rule, named, usage: [...new Set(usage)] };
    });
    if (clients.every(({ named }) => named.length === 0))
      throw new BadRequest(`found key ${quote(text)}, which no client of any rule can have`);
    for (const [index, client] of clients.entries()) {
      // `limit` counts any text, also one that no request could have as its key.
      if (!isValid(index)) client.named.push(this.#keys.find(index, text, true) as NamedKey);
      client.named = [...new Map(client.named.map((key) => [key.hash, key])).values()];
    }
    const found = await forget(
      this.#env,
      clients.filter(({ rule }) => rule.sharesId !== true),
    );
    // The hub's message misses this isolate if it is not connected yet.
    this.#keys.cutUsage();
    const unreached = findUnreached(this.#rules, text, isValid);
    return { found, complete: unreached.length === 0, unreached };
  }
}

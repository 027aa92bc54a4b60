/**
 * Inspects and manually changes the accounts that owners keep for a client. Every call throws `BadRequest` if
 * it is invalid, and `Unavailable` if an owner is unreachable.
 */

import type { Env } from "../../platform/env.ts";
import type { ClientCalendar } from "../../shared/calendar.ts";
import { FOREVER } from "../../shared/forever.ts";
import { getTagDigits } from "../../shared/keys/key.ts";
import type { CommandAction } from "../../shared/protocol/commands.ts";
import { quote } from "../../shared/quote.ts";
import { getMaxReplacementLimit } from "../../shared/rules/capacity.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { after, durationMs, epochMs, formatDuration } from "../../shared/time.ts";
import { resolveAnchor } from "../../worker/calls/anchor.ts";
import { sendCommand } from "../../worker/calls/command.ts";
import { BadRequest, Unavailable } from "../../worker/calls/errors.ts";
import {
  parseBlockSeconds,
  parseKey,
  parseOverride,
  type Seconds,
} from "../../worker/calls/limit-request.ts";
import { type NamedKey, parseKeyHash } from "../../worker/calls/named-key.ts";
import type { NamedKeys } from "../../worker/calls/named-keys.ts";
import type { AccountState } from "../../worker/calls/results.ts";
import type { IndexedRule, RuleLookup } from "../../worker/calls/rule-names.ts";
import type { ManualChange } from "./change-log.ts";

/** Who sets a ban or an override. */
export type Author = Pick<ManualChange, "by" | "who">;

/** In all methods, `byHash` means that `key` is the key's displayed hash instead of the key itself. */
export class AccountsApi {
  readonly #env: Env;
  readonly #rules: RuleLookup;
  readonly #keys: NamedKeys;

  constructor(env: Env, rules: RuleLookup, keys: NamedKeys) {
    this.#env = env;
    this.#rules = rules;
    this.#keys = keys;
  }

  /** Returns the key's account, or one account for each plan that has its own counter. */
  inspect(rule: string, key: string, byHash = false): Promise<readonly AccountState[]> {
    return this.#sendToOwners(rule, key, { kind: "peek" }, byHash);
  }

  /**
   * Returns the ids under which hubs know a key, as `<rule version>.<tag>`. There is one for each of the
   * rule's counters.
   */
  getTags(rule: string, key: string, byHash: boolean): readonly string[] {
    return this.#rules
      .listCounters(rule)
      .map(
        (counter) => `${counter.rule.version}.${getTagDigits(this.#resolveKey(counter, key, byHash).hash)}`,
      );
  }

  /** Resets the key's counter and lifts its block. With an anchor, it also starts that anchor's period. */
  async reset(rule: string, key: string, byHash = false, anchor?: unknown): Promise<readonly AccountState[]> {
    const calendar = resolveAnchor(this.#rules.listByName(rule)[0].rule, anchor);
    return this.#sendToOwners(rule, key, { kind: "reset" }, byHash, undefined, calendar);
  }

  /**
   * Bans a key for a time, regardless of its counter.
   * @param input `{ seconds }`
   */
  async block(
    rule: string,
    key: string,
    input: unknown,
    author: Author,
    byHash = false,
  ): Promise<readonly AccountState[]> {
    return this.#sendToOwners(
      rule,
      key,
      { kind: "block", until: secondsFromNow(parseBlockSeconds(input)) },
      byHash,
      author,
    );
  }

  /** Lifts any block or ban on a key. */
  unblock(rule: string, key: string, byHash = false): Promise<readonly AccountState[]> {
    return this.#sendToOwners(rule, key, { kind: "unblock" }, byHash);
  }

  /**
   * Gives a key its own limit for a time.
   * @param input `{ limit, seconds }`, or `null` to remove the override
   */
  async override(
    rule: string,
    key: string,
    input: unknown,
    author: Author,
    byHash = false,
  ): Promise<readonly AccountState[]> {
    if (input === null) return this.#sendToOwners(rule, key, { kind: "override", limit: null }, byHash);
    const { limit, seconds } = parseOverride(input);
    return this.#sendToOwners(
      rule,
      key,
      { kind: "override", ...toOverrideLimit(limit), until: secondsFromNow(seconds) },
      byHash,
      author,
    );
  }

  /** The key's hash under a rule, for logs. */
  getHash(rule: string, key: string, byHash = false): string {
    return this.#resolveKey(this.#rules.listByName(rule)[0], key, byHash).hash;
  }

  /**
   * Sends a command to the key's owner, or to one owner per plan. If only some owners carry it out, this
   * throws `Unavailable` instead of `BadRequest`, because the command has partly taken effect.
   */
  async #sendToOwners(
    name: string,
    key: string,
    action: CommandAction,
    byHash: boolean,
    author?: Author,
    calendar?: ClientCalendar,
  ): Promise<readonly AccountState[]> {
    const rules = this.#rules.listCounters(name);
    for (const { rule } of rules) assertOverrideFits(rule, action);
    const results = await Promise.allSettled(
      rules.map(async (counter) => {
        const plan = counter.rule.plan?.name;
        const named = { ...this.#resolveKey(counter, key, byHash), ...(calendar && { calendar }) };
        const result = await sendCommand(this.#env, counter.rule, named, {
          ...action,
          ...(author && { stamp: this.#keys.createStamp(counter.index, author.by, author.who) }),
        });
        return plan === undefined ? result : { ...result, plan };
      }),
    );
    const failed = results.filter((result) => result.status === "rejected");
    if (failed.length === 0)
      return results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
    const errors = failed.map(({ reason }): unknown => reason);
    const error = errors.find((reason) => !(reason instanceof BadRequest)) ?? errors[0];
    if (error instanceof BadRequest && failed.length < results.length)
      throw new Unavailable(`the call took effect for only some plans: ${error.message}`);
    throw error;
  }

  #resolveKey(counter: IndexedRule, key: string, byHash: boolean): NamedKey {
    if (byHash) return { ...parseKeyHash(key), change: this.#keys.getRuleChange(counter.index) };
    return resolveOperatorKey(this.#keys, counter, key);
  }
}

/** Resolves a key that an operator has entered. Throws `BadRequest` if no client of the rule can have it. */
export function resolveOperatorKey(keys: NamedKeys, { index, rule }: IndexedRule, key: string): NamedKey {
  const found = keys.find(index, parseKey(key), false);
  if (found !== undefined) return found;
  const allowed = keys.describeValidKeys(index);
  throw new BadRequest(`key: the rule ${quote(rule.name)} expects ${allowed}, got ${quote(key)}`);
}

/** A command states a limit of 0 with the flag `none`. */
export const toOverrideLimit = (limit: number): { readonly limit: number; readonly none?: true } => ({
  limit: Math.max(1, limit),
  ...(limit === 0 && { none: true }),
});

/**
 * Rejects an override before anything is sent. Otherwise one plan's owner could refuse it while another
 * applies it.
 */
export function assertOverrideFits(rule: Rule, action: CommandAction): void {
  if (action.kind !== "override" || action.limit === null) return;
  const { name, window } = rule;
  const max = getMaxReplacementLimit(rule);
  if (action.limit > max)
    throw new BadRequest(
      `limit: expected at most ${max} for the ${formatDuration(window)} window of the rule ${quote(name)}, got ${action.limit}`,
    );
}

const secondsFromNow = (seconds: Seconds) =>
  seconds === "forever" ? FOREVER : after(epochMs(Date.now()), durationMs(1_000 * seconds));

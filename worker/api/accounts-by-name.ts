/**
 * The accounts that owners keep of a client: a caller names it, looks at them, and changes them by hand. Every call throws `BadRequest` for what cannot be done, and
 * `Unavailable` where an owner is out of reach.
 */
import type { Env } from "../../coordinator/env.ts";
import { tagDigits } from "../../shared/keys/key.ts";
import type { CommandAction } from "../../shared/protocol/commands.ts";
import { quote } from "../../shared/quote.ts";
import { isCountable } from "../../shared/rules/capacity.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { LIMIT_TIMES_WINDOW_MAX } from "../../shared/rules/rule-schema.ts";
import { after, durationMs, epochMs, formatDuration } from "../../shared/time.ts";
import type { AccountState } from "./answers.ts";
import { command } from "./command.ts";
import { BadRequest, readKey, readOverride, readSeconds, Unavailable } from "./limit-request.ts";
import { keyOfHash, type NamedKey, type NamedKeys } from "./named-keys.ts";
import type { PlacedRule, RuleNames } from "./rule-names.ts";

/** In all calls `byHash` says that `key` is the hash under which people are shown a key, not the key itself. */
export class AccountsByName {
  readonly #env: Env;
  readonly #rules: RuleNames;
  readonly #keys: NamedKeys;

  constructor(env: Env, rules: RuleNames, keys: NamedKeys) {
    this.#env = env;
    this.#rules = rules;
    this.#keys = keys;
  }

  /** Looks at a key's account, or at one for each plan. */
  inspect(rule: string, key: string, byHash = false): Promise<readonly AccountState[]> {
    return this.#commandAll(rule, key, { kind: "peek" }, byHash);
  }

  /** Under which names hubs know a key: rule version, dot, tag; one for each plan. */
  tagsOf(rule: string, key: string, byHash: boolean): readonly string[] {
    return this.#rules
      .listCounters(rule)
      .map((one) => `${one.rule.version}.${tagDigits(this.#named(one, key, byHash).hash)}`);
  }

  /** Begins the count of a key anew, and ends its block. */
  reset(rule: string, key: string, byHash = false): Promise<readonly AccountState[]> {
    return this.#commandAll(rule, key, { kind: "reset" }, byHash);
  }

  /** Bars a key for so long, whatever its count. @param input `{ seconds }` */
  async block(rule: string, key: string, input: unknown, byHash = false): Promise<readonly AccountState[]> {
    return this.#commandAll(rule, key, { kind: "block", until: inSeconds(readSeconds(input)) }, byHash);
  }

  /** Lets a key in again, whatever kept it out. */
  unblock(rule: string, key: string, byHash = false): Promise<readonly AccountState[]> {
    return this.#commandAll(rule, key, { kind: "unblock" }, byHash);
  }

  /** Gives a key a limit of its own for so long; `null` takes it back. @param input `{ limit, seconds }` or null */
  async override(
    rule: string,
    key: string,
    input: unknown,
    byHash = false,
  ): Promise<readonly AccountState[]> {
    if (input === null) return this.#commandAll(rule, key, { kind: "override", limit: null }, byHash);
    const { limit, seconds } = readOverride(input);
    const own = { limit: Math.max(1, limit), ...(limit === 0 && { none: true }) };
    return this.#commandAll(rule, key, { kind: "override", ...own, until: inSeconds(seconds) }, byHash);
  }

  /** The key's hash under a rule, for logs. */
  hashOf(rule: string, key: string, byHash = false): string {
    return this.#named(this.#rules.named(rule)[0], key, byHash).hash;
  }

  /**
   * Gives a command to the owner of a key, or to one of each plan. Where only some did it, that is no refusal: it is
   * not known how it ended.
   */
  async #commandAll(
    name: string,
    key: string,
    action: CommandAction,
    byHash: boolean,
  ): Promise<readonly AccountState[]> {
    const rules = this.#rules.listCounters(name);
    for (const { rule } of rules) refuseTooLarge(rule, action);
    const ended = await Promise.allSettled(
      rules.map(async (one) => {
        const plan = one.rule.plan?.name;
        const result = await command(this.#env, one.rule, this.#named(one, key, byHash), action);
        return plan === undefined ? result : { ...result, plan };
      }),
    );
    const failed = ended.filter((one) => one.status === "rejected");
    if (failed.length === 0) return ended.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
    const errors = failed.map(({ reason }): unknown => reason);
    const error = errors.find((one) => !(one instanceof BadRequest)) ?? errors[0];
    if (error instanceof BadRequest && failed.length < ended.length)
      throw new Unavailable(`it was done for some plans only: ${error.message}`);
    throw error;
  }

  #named({ index, rule }: PlacedRule, key: string, byHash: boolean): NamedKey {
    if (byHash) return { ...keyOfHash(key), change: this.#keys.changeOf(index) };
    const found = this.#keys.find(index, readKey(key), false);
    if (found !== undefined) return found;
    const allowed = this.#keys.allowed(index);
    throw new BadRequest(`found key ${quote(key)}; allowed under rule ${quote(rule.name)} is ${allowed}`);
  }
}

/** Refuses before anything is sent what one plan's owner would refuse, and another's might do. */
function refuseTooLarge({ name, window, calendar }: Rule, action: CommandAction): void {
  if (action.kind !== "override" || action.limit === null) return;
  const most = Math.floor(LIMIT_TIMES_WINDOW_MAX / window);
  if (!isCountable(action.limit, window, calendar))
    throw new BadRequest(
      `an override, "limit": found ${action.limit}; allowed under rule ${quote(name)} is at most ${most}, for its window is ${formatDuration(window)}`,
    );
}

const inSeconds = (seconds: number) => after(epochMs(Date.now()), durationMs(1_000 * seconds));

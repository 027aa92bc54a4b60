/**
 * Finds a person's data across all rules, and erases it. Operators usually identify a person by a bare value,
 * such as an IP address, without naming the key part that a rule reads it from.
 */

import type { Env } from "../../../platform/env.ts";
import type { FoundClient } from "../../../shared/protocol/dashboard-stream.ts";
import { quote } from "../../../shared/quote.ts";
import { PREFLIGHT_PREFIXES } from "../../../shared/rules/keys/request-key.ts";
import {
  hasPossibleValues,
  listDecodedKeys,
  type ResolvedKey,
  resolveLookupKey,
  resolveSuppliedKey,
} from "../../../shared/rules/keys/supplied-key.ts";
import { isWithinClient, parseNetwork } from "../../../shared/rules/lists/network.ts";
import { WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import { KEY_HASH_PATTERN } from "../../../worker/engine/owners/named-key.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import type { Scope } from "../../../worker/operations/call.ts";
import { Counter, lookUp } from "../../../worker/operations/counter.ts";
import { requireUsage } from "../../../worker/operations/reservation-usage.ts";
import type { WorkerRules } from "../../../worker/setup/worker-rules.ts";
import { listEarlierSecrets, listUsageKeys } from "../../usage/earlier-secrets.ts";
import { eraseClients, type ForgetResult } from "../forget/forget.ts";
import { addEarlierKeys, eraseInactiveEntries } from "../forget/forget-earlier.ts";
import { eraseBanReasons } from "../forget/forget-reasons.ts";
import { findUnreached, type UnreachedRule } from "../forget/unreached.ts";
import type { ListsApi } from "../lists/lists-api.ts";
import { type AccountsApi, listAccounts } from "./accounts-api.ts";
import { listCandidateKeys } from "./candidate-keys.ts";

/** The most calls that `forget` makes for windows. The Free plan allows a request 1,000 calls in all. */
const WINDOW_CALLS_MAX = 700;

/** The response to `POST /v1/forget`. */
export interface Erasure {
  readonly found: ForgetResult;
  /** False if some rules may still hold data of the client. */
  readonly complete: boolean;
  readonly unreached: readonly UnreachedRule[];
}

export class ClientSearch {
  readonly #scope: Scope;
  readonly #env: Env;
  readonly #host: WorkerRules;
  readonly #lists: ListsApi;
  readonly #accounts: AccountsApi;

  constructor(scope: Scope, host: WorkerRules, accounts: AccountsApi, lists: ListsApi) {
    this.#scope = scope;
    this.#env = scope.env;
    this.#host = host;
    this.#lists = lists;
    this.#accounts = accounts;
  }

  /**
   * Searches every rule for a client, by a value that an operator entered. Returns the client's hash and
   * accounts under each rule. The accounts are empty if an owner is unreachable.
   * @param onlyRule limits the search to one rule
   */
  async find(text: string, onlyRule?: string): Promise<readonly FoundClient[]> {
    const handles = this.#host.handles.filter(({ rule }) => (onlyRule ?? rule.name) === rule.name);
    const firstPerName = handles.filter(
      (handle) => handles.find(({ rule }) => rule.name === handle.rule.name) === handle,
    );
    const found = await Promise.all([
      ...firstPerName.map((handle) => this.#findUnderRule(handle, text)),
      onlyRule === undefined ? this.#findSiteBan(text) : undefined,
    ]);
    return found.filter((client) => client !== undefined);
  }

  async #findSiteBan(key: string): Promise<FoundClient | undefined> {
    // Most texts are neither an address nor a network.
    const found = await this.#inspect(WHOLE_SITE, key).catch(() => undefined);
    return found?.accounts[0]?.bannedUntil ? { rule: WHOLE_SITE, key, ...found } : undefined;
  }

  /**
   * A value may correspond to several keys of a rule. Prefers the first that has a count, a block or an
   * override.
   */
  async #findUnderRule(handle: RuleHandle, text: string): Promise<FoundClient | undefined> {
    const rule = handle.rule.name;
    // A command does not reach a host by a bare value with a port, so that client counts as decoded.
    const own = listCandidateKeys(handle, text).filter(
      (key) => key === text || hasPossibleValues(handle.extractor, key),
    );
    const decoded = listDecodedKeys(handle.extractor, text, own);
    // Several candidates may resolve to the same client. Deduplicate them by hash, so that each owner is
    // called once.
    const keys = new Map([...own, ...decoded].map((key) => [lookUp(handle, key)?.hash, key]));
    const found = await Promise.all(
      Array.from(keys, async ([hash, key]) => {
        if (hash === undefined) {
          return undefined;
        }
        // The explicit form stands for this counter alone, except that the one of the path `/100%` names `/100%25`.
        const explicit = (this.#resolveKeys(handle, [key])[0] as ResolvedKey).text;
        const name = lookUp(handle, explicit)?.hash === hash ? explicit : key;
        return {
          rule,
          hash,
          key,
          ...(decoded.includes(key) && { isDecoded: true as const }),
          accounts: [],
          ...(await this.#inspect(rule, name).catch(() => undefined)),
        };
      }),
    );
    const candidates = found.filter((client) => typeof client === "object");
    const network = parseNetwork(text);
    if (network && !isWithinClient(network, handle.rule)) {
      const key = `ip=${network.text}`;
      candidates.unshift({ rule, key, ...(await this.#inspect(rule, key)) });
    }
    const isKnown = ({ accounts }: FoundClient): boolean =>
      accounts.some(
        ({ count, blockedUntil, override, topUp, credits }) =>
          count > 0 || blockedUntil || override || topUp || credits,
      );
    if (KEY_HASH_PATTERN.test(text) && !candidates.some(isKnown)) {
      candidates.push(
        ...(await this.#inspect(rule, text).then(
          (client) => [{ rule, key: text, ...client }],
          () => [],
        )),
      );
    }
    const [first] = candidates;
    const warning = candidates.find((client) => client.warning)?.warning;
    return candidates.find(isKnown) ?? (first && { ...first, ...(warning && { warning }) });
  }

  async #inspect(rule: string, key: string): Promise<Omit<FoundClient, "rule" | "key">> {
    const outcome = await (rule === WHOLE_SITE
      ? this.#accounts.inspect({ rule, key })
      : this.#accounts.command("inspect", { rule, key }));
    const { hash, warning } = outcome;
    return { hash, accounts: listAccounts(outcome), ...(warning && { warning }) };
  }

  /**
   * Resolves texts to keys that can be hashed with another secret or rule id. A text that is no valid key
   * becomes a custom key.
   */
  #resolveKeys({ extractor }: RuleHandle, texts: readonly string[]): readonly ResolvedKey[] {
    const [text = "", ...candidates] = texts;
    const own = resolveLookupKey(extractor, text) ?? resolveSuppliedKey(extractor, text);
    const keys = [own, ...candidates.map((candidate) => resolveLookupKey(extractor, candidate))].filter(
      (key) => key !== undefined,
    );
    return [...new Map(keys.map((key) => [key.text, key])).values()];
  }

  /** Erases a client under every rule where the text determines its keys, and names the other rules. */
  async forget(text: string): Promise<Erasure> {
    const { handles } = this.#host;
    const isValid = (index: number): boolean => lookUp(handles[index] as RuleHandle, text) !== undefined;
    const omitted = new Set(await this.#host.addAllWindows());
    const clients = handles.map((handle) => {
      const { rule } = handle;
      // Only calls specify a window, and they are never preflights.
      const prefixes = rule.baseRuleName === undefined ? PREFLIGHT_PREFIXES : [];
      const texts = listCandidateKeys(handle, text).flatMap((candidate) => [
        candidate,
        ...prefixes.map((prefix) => prefix + candidate),
      ]);
      const keys = texts.flatMap((candidate) => lookUp(handle, candidate)?.named ?? []);
      const usage = (rule.usage === true ? texts : []).flatMap((candidate) => {
        requireUsage(handle);
        return listUsageKeys(handle, candidate);
      });
      return {
        rule,
        keys,
        usage: [...new Set(usage)],
        resolved: this.#resolveKeys(handle, [text, ...texts]),
      };
    });
    if (clients.every(({ keys }) => keys.length === 0)) {
      throw new BadRequest(`key: ${quote(text)} is not a valid key under any rule`);
    }
    for (const [index, client] of clients.entries()) {
      // `limit` counts any text, also one that no request could have as its key.
      if (!isValid(index)) {
        client.keys.push(new Counter(handles[index] as RuleHandle, { key: text }).named);
      }
      client.keys = [...new Map(client.keys.map((key) => [key.hash, key])).values()];
    }
    const [first] = handles as [RuleHandle];
    const earlier = listEarlierSecrets(first);
    let windowCalls = 0;
    const targets = clients.filter(({ rule: { sharesId, baseRuleName }, keys, usage }) => {
      if (sharesId === true || baseRuleName === undefined) {
        return sharesId !== true;
      }
      // Each key has an owner under each secret. The rule has an auditor, and four collectors if it records usage.
      windowCalls += keys.length * (1 + earlier.length) + (usage.length > 0 ? 5 : 1);
      if (windowCalls > WINDOW_CALLS_MAX) {
        omitted.add(baseRuleName);
      }
      return windowCalls <= WINDOW_CALLS_MAX;
    });
    const inactive = await eraseInactiveEntries(
      [first.limiter.secrets.keys, ...earlier],
      this.#lists,
      targets.flatMap(({ resolved }) => resolved),
    );
    const erased = await eraseClients(
      this.#env,
      targets.map((target) => addEarlierKeys(target, target.resolved, earlier)),
      inactive.map(({ key }) => key),
    );
    await eraseBanReasons(this.#scope, text);
    const rules = new Set([...erased.rules, ...inactive.flatMap(({ rule }) => rule ?? [])]);
    const found = { ...erased, rules: [...rules] };
    // The hub's message misses this isolate if it is not connected yet.
    for (const { plugins } of new Set(handles.map(({ limiter }) => limiter))) {
      plugins.usage?.cut(Math.floor(Date.now()));
    }
    const ownRules = handles.map(({ rule }) => rule).filter(({ baseRuleName }) => baseRuleName === undefined);
    const unreached = findUnreached(ownRules, text, isValid, omitted);
    return { found, complete: unreached.length === 0, unreached };
  }
}

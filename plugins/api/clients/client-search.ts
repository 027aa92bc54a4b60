/**
 * Finds a person's data across all rules, and erases it. Operators usually identify a person by a bare value,
 * such as an IP address, without naming the key part that a rule reads it from.
 */

import type { Env } from "../../../platform/env.ts";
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
import { listEarlierSecrets } from "../../../worker/engine/earlier-secrets.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import { KEY_HASH_PATTERN } from "../../../worker/engine/owners/named-key.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import type { Scope } from "../../../worker/operations/call.ts";
import { lookUp } from "../../../worker/operations/counter.ts";
import { auditErasure, eraseClient } from "../../../worker/operations/erasure/erase.ts";
import type { ForgetResult } from "../../../worker/operations/erasure/erasure-types.ts";
import { belongsToRule, planErasure } from "../../../worker/operations/erasure/targets.ts";
import { parseForgetRequest } from "../../../worker/remote/command-request.ts";
import type { WorkerRules } from "../../../worker/setup/worker-rules.ts";
import { findInactiveEntries } from "../forget/forget-earlier.ts";
import { eraseBanReasons } from "../forget/forget-reasons.ts";
import { assertNoCredits, canHaveCredits } from "../forget/paid-credits.ts";
import { findUnreached } from "../forget/unreached.ts";
import type { ListsApi } from "../lists/lists-api.ts";
import type { FoundClient } from "../logic/dashboard-stream.ts";
import { type AccountsApi, listAccounts } from "./accounts-api.ts";
import { listCandidateKeys } from "./candidate-keys.ts";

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
          statuses: [],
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
    const statuses = await this.#accounts.listStatuses(outcome, true);
    const earlier = this.#accounts.findEarlierHashes({ rule, key });
    return { hash, ...earlier, accounts: listAccounts(outcome), statuses, ...(warning && { warning }) };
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

  /** Erases a client under the rule that the request names, or under every rule for `"*"`. */
  forget(input: unknown): Promise<ForgetResult> {
    const { key, rule, who } = parseForgetRequest(input);
    const onlyRule = rule === WHOLE_SITE ? undefined : rule;
    return auditErasure({ by: this.#scope.caller.by, who, rule: onlyRule }, this.#erase(key, onlyRule));
  }

  /** Erases a client wherever the text determines its keys, and names the other rules. */
  async #erase(text: string, onlyRule: string | undefined): Promise<ForgetResult> {
    const crowded = await this.#host.addAllWindows();
    const all = this.#host.handles;
    const handles = all.filter(({ rule }) => onlyRule === undefined || belongsToRule(rule, onlyRule));
    const listTexts = (handle: RuleHandle): readonly string[] => {
      // Only calls specify a window, and they are never preflights.
      const prefixes = handle.rule.baseRuleName === undefined ? ["", ...PREFLIGHT_PREFIXES] : [""];
      return listCandidateKeys(handle, text).flatMap((key) => prefixes.map((prefix) => prefix + key));
    };
    const resolveKeys = (handle: RuleHandle) => this.#resolveKeys(handle, [text, ...listTexts(handle)]);
    if (!all.some((handle) => listTexts(handle).some((key) => lookUp(handle, key)))) {
      throw new BadRequest(`key: ${quote(text)} is not a valid key under any rule`);
    }

    const [first] = all as [RuleHandle];
    const secrets = [first.limiter.secrets.keys, ...listEarlierSecrets(first)];
    const names = new Set([onlyRule, ...handles.map(({ rule }) => rule.name)]);
    const inactive = (await findInactiveEntries(secrets, this.#lists, all.flatMap(resolveKeys))).filter(
      ({ rule }) => onlyRule === undefined || names.has(rule),
    );
    // This throws for an unknown rule. A rule that was removed is known as long as it has entries.
    if (onlyRule !== undefined && handles.length + inactive.length === 0) {
      this.#scope.rules.listByName(onlyRule);
    }

    const plan = await planErasure(handles, this.#scope.background, resolveKeys, (rule) =>
      onlyRule === undefined && canHaveCredits(rule) ? 2 : 1,
    );
    if (onlyRule === undefined) {
      await assertNoCredits(this.#env, this.#lists, plan.targets, inactive);
    }

    await Promise.all(
      inactive.map((entry) => this.#lists.sendToOwner(entry, { kind: "reset", forget: true })),
    );
    const erased = await eraseClient(
      this.#env,
      plan,
      inactive.map(({ key }) => key),
    );
    if (onlyRule === undefined) {
      await eraseBanReasons(this.#scope, text);
    }

    const rules = new Set([...erased.rules, ...inactive.flatMap(({ rule }) => rule ?? [])]);
    const ownHandles = handles.filter(({ rule }) => rule.baseRuleName === undefined);
    const isValid = (index: number): boolean => lookUp(ownHandles[index] as RuleHandle, text) !== undefined;
    const omitted = new Set([...crowded, ...plan.omitted]);
    const unreached = findUnreached(
      ownHandles.map(({ rule }) => rule),
      text,
      isValid,
      omitted,
    );
    return { found: { ...erased, rules: [...rules] }, complete: unreached.length === 0, unreached };
  }
}

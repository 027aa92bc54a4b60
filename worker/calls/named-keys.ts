/**
 * Handles keys that a caller supplies, as opposed to keys that are read from an HTTP request. Resolves such a
 * key to a client of a rule, and counts its requests in this isolate. Calls to the client's owner are in
 * `command.ts`.
 */

import { createUncountedDecision, type Decision, type Quota } from "../../shared/isolate/decision.ts";
import { type KeyMessage, parseTag } from "../../shared/keys/key.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import type { RequestLimit } from "../../shared/protocol/limit.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import { checkKeyAccess } from "../../shared/rules/allow-deny.ts";
import {
  type ExplicitKey,
  fromExplicitKeys,
  type KeyExtractor,
  type ResolvedKey,
} from "../../shared/rules/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { epochMs } from "../../shared/time.ts";
import type { ClientConnection, Limiter } from "../limiter.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import type { UsageRecorder } from "../plugin-hooks.ts";
import { describeMissingPlugin } from "../plugin-list.ts";
import { MissingPlugin } from "./limit-request.ts";
import type { NamedKey } from "./named-key.ts";

/** A request with a key that the caller supplied. */
export interface NamedRequest {
  /** The index of the rule. */
  readonly index: number;
  /** Any non-empty string. */
  readonly key: string;
  readonly cost: number;
}

/** A request whose rule name and plan have been resolved to a rule. */
export interface ResolvedRequest extends NamedRequest {
  readonly rule: Rule;
}

export class NamedKeys {
  readonly #limiter: Limiter;
  readonly background: WaitUntilContext;
  readonly #connection: ClientConnection | undefined;

  /** @param background the `waitUntil` context of the current call */
  constructor(limiter: Limiter, background: WaitUntilContext, connection?: ClientConnection) {
    this.#connection = connection;
    this.#limiter = limiter;
    this.background = background;
  }

  /**
   * Applies a rule's `allow` and `deny` lists to a key, as for an HTTP request. Returns true to allow and
   * false to reject regardless of the counter, or `undefined` if the counter decides.
   */
  checkAccessLists(index: number, key: string): boolean | undefined {
    const { rules, noRules } = this.#limiter;
    const isAllowed = checkKeyAccess(rules[index] as Rule, key);
    return isAllowed === false ? noRules.withRejection(index).refusedBy === undefined : isAllowed;
  }

  /**
   * Like `checkAccessLists`, for calls that would otherwise go straight to the owner. Owners do not know a
   * rule's mode, so this also allows the request if the rule was temporarily set to `shadow` or `off`.
   */
  decideWithoutOwner(index: number, key: string): boolean | undefined {
    return this.#limiter.clients.modes[index] ? true : this.checkAccessLists(index, key);
  }

  getRuleChange(index: number): RuleChange | undefined {
    return this.#limiter.clients.localLimits[index]?.latestChange;
  }

  /** Decides one request under one or more rules. Either all rules allow it, or none counts it. */
  async decide(requests: readonly NamedRequest[]): Promise<Decision> {
    const { rules, keyExtractors, noRules } = this.#limiter;
    const parts = new Map<number, ExplicitKey>();
    let set = noRules;
    // `RuleSet.withRule` requires rules in ascending order.
    for (const { index, key, cost } of requests.toSorted((a, b) => a.index - b.index)) {
      const found = (keyExtractors[index] as KeyExtractor).resolveSuppliedKey(key) as ResolvedKey;
      parts.set(index, { ...found, cost, limit: this.#getLimit(index) });
      const isAllowed = this.checkAccessLists(index, key);
      if (isAllowed === undefined) set = set.withRule(index);
      else if (!isAllowed) set = set.withRejection(index);
    }
    const now = epochMs(Date.now());
    const decision = await this.#limiter.decideWithRules(
      set,
      fromExplicitKeys(parts),
      now,
      this.background,
      this.#connection,
    );
    if (decision === undefined) return createUncountedDecision(rules[requests[0]?.index ?? 0] as Rule, true);
    if (decision.reservedCharges === undefined) return decision;
    // There is no response to wait for, so settle now. A concurrency slot is released, and any other
    // reservation is charged in full.
    return this.#limiter.charge(
      decision,
      ({ atOnce }, held) => (atOnce === true ? 0 : held),
      this.background,
    );
  }

  /**
   * Resolves a key. Returns `undefined` if no client of the rule can have it.
   * @param isCounted true to count a request, which accepts any string; false to look up an existing client
   */
  find(index: number, key: string, isCounted: boolean): NamedKey | undefined {
    const { keyExtractors, clients, keyLabels } = this.#limiter;
    const counting = keyExtractors[index];
    const found = isCounted ? counting?.resolveSuppliedKey(key) : counting?.resolveLookupKey(key);
    const hasher = clients.hashers[index];
    if (found === undefined || hasher === undefined) return undefined;
    const hash = hasher.hash(found.key);
    return {
      hash,
      tagLo: hasher.lo,
      label: keyLabels.formatLabel(found.text),
      change: this.getRuleChange(index),
      limit: isCounted ? this.#getLimit(index) : "unknown",
    };
  }

  /** A caller can name a plan, but not a number. Without a plan, the client keeps the number that the Worker's code gave it last. */
  #getLimit(index: number): RequestLimit {
    return this.#limiter.rules[index]?.sharesId === true ? "rule" : "unknown";
  }

  /** Describes, for an error message, the keys that `find` accepts in a lookup. */
  describeValidKeys(index: number): string | undefined {
    return this.#limiter.keyExtractors[index]?.expectedKeyFormat;
  }

  /**
   * Refunds cost that this isolate allowed and has not reported to the owner. Returns the resulting quota.
   * Returns `undefined` and refunds nothing if the owner has to make the refund.
   */
  refundLocally(index: number, hash: KeyHash, cost: number): Quota | undefined {
    const { hi, lo } = parseTag(hash);
    return this.#limiter.clients.refund(index, hi, lo, cost, epochMs(Date.now()));
  }

  /**
   * Returns the key under which collectors store a client's usage. `undefined` if the key is invalid or the
   * rule records no usage.
   */
  getUsageKey(index: number, key: string): string | undefined {
    const { rules, keyExtractors } = this.#limiter;
    const found =
      rules[index]?.usage && (keyExtractors[index]?.resolveLookupKey(key) ?? this.#findUsageKey(index, key));
    return found && this.requireUsage().getUsageKey(index, found.key);
  }

  /** Returns the usage recorder. Call it only for a rule that records usage. Throws if the plug-in is missing. */
  requireUsage(): UsageRecorder {
    const { usage } = this.#limiter;
    if (usage === undefined)
      throw new MissingPlugin(describeMissingPlugin("a rule with usage = true", "usage"));
    return usage;
  }

  /** Closes this isolate's current usage part, so that earlier and later usage are reported separately. */
  cutUsage(): void {
    this.#limiter.usage?.cut(Math.floor(Date.now()));
  }

  /** Records usage that happened elsewhere, regardless of the client's limit. */
  recordUsage(index: number, key: string, amount: number): void {
    const { keyLabels } = this.#limiter;
    const found = this.#findUsageKey(index, key);
    if (found === undefined) return;
    this.requireUsage().record(
      index,
      found.key,
      keyLabels.formatLabel(found.text),
      amount,
      epochMs(Date.now()),
    );
    this.#limiter.flushOutbox(epochMs(Date.now()), this.background);
  }

  #findUsageKey(index: number, key: string): { readonly key: KeyMessage; readonly text: string } | undefined {
    const { rules, keyExtractors } = this.#limiter;
    return rules[index]?.usage === true ? keyExtractors[index]?.resolveSuppliedKey(key) : undefined;
  }
}

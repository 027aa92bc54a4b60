/** The result types of the HTTP API and of the service binding. */

import type { ClientState } from "../../shared/client-status.ts";
import type { CommandResult } from "../../shared/protocol/command-result.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { RuleSettings } from "../../shared/rules/rule-settings.ts";
import type { RejectionReason } from "../engine/rejection-reason.ts";

/** A key's quota under one rule. */
export interface RuleQuota {
  readonly rule: string;
  readonly limit: number;
  /** The remaining quota, in units of cost. */
  readonly remaining: number;
  /**
   * The cost that counts against `limit`, including open reservations. It can exceed `limit`, for example after a
   * downgrade. It is absent unless the key's Durable Object has reported it for this call, as it does for `peek`.
   */
  readonly used?: number;
  /**
   * The balance of credits, which `limit` and `remaining` include. It is negative if the key owes credits,
   * and absent if the key has none.
   */
  readonly credits?: number;
  /** Set if the key's plan or override is `"unlimited"`. `limit` and `remaining` are then `Infinity`, and `null` in JSON. */
  readonly unlimited?: true;
  /** When the quota resets, as Unix time in milliseconds. */
  readonly reset: number;
}

/**
 * The decision on a request for which the caller supplied the rule and the key. For `peek`, it is the
 * decision that `limit` would make. It has the fields of `createLimiter`'s result.
 */
export interface LimitDecision {
  /** True if the request is allowed. */
  readonly success: boolean;
  /** Under several rules: the rule that rejected the request, or else the rule with the least remaining quota. */
  readonly rule: string;
  readonly limit: number;
  /** The remaining quota, in units of cost. Absent if the rule does not report it, as in shadow mode. */
  readonly remaining?: number;
  /**
   * The cost that counts against `limit`, including open reservations. It can exceed `limit`, for example after a
   * downgrade. It is absent unless the key's Durable Object has reported it for this call, as it does for `peek`.
   */
  readonly used?: number;
  /**
   * The balance of credits, which `limit` and `remaining` include. It is negative if the key owes credits,
   * and absent if the key has none.
   */
  readonly credits?: number;
  /** Set if the key's plan or override is `"unlimited"`. `limit` and `remaining` are then `Infinity`, and `null` in JSON. */
  readonly unlimited?: true;
  /** When the quota resets, as Unix time in milliseconds. */
  readonly reset: number;
  /** Seconds until a retry may succeed. It is 0 if the request is allowed, or if waiting does not help. */
  readonly retryAfter: number;
  /** For a rejected request: why it was rejected. */
  readonly reason?: RejectionReason;
  /** Only under a `limit` of 0: set if the client is refused for another cause than its lack of quota, such as the `deny` list. */
  readonly forbidden?: true;
  /**
   * What made the decision: the isolate (`"local"`), the key's Durable Object (`"owner"`), or the rule's `on_failure`
   * because the Durable Object was unreachable (`"fallback"`).
   */
  readonly source: "local" | "owner" | "fallback";
  /** The quota under each rule that reports one. */
  readonly quotas: readonly RuleQuota[];
  /** The quota headers that a middleware would send, if any. `toHeaders` and `toResponse` read them. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Set if the request reserved its cost. Pass it to `settle`. */
  readonly receipt?: string;
  /** A caller that retries with this ticket within a minute keeps its position in the queue. */
  readonly ticket?: string;
  /** After `acquire` with an `idempotencyKey`: true if an earlier call has made the reservation. */
  readonly duplicate?: boolean;
  /** Why this key may have another counter than you expect, as with the prefix `key=`. */
  readonly warning?: string;
}

/** The key's quota after `unban`. */
export interface UnbanDecision extends LimitDecision {
  /** False if the key was not banned. */
  readonly found: boolean;
  /** Why the call may not have the effect that you expect. */
  readonly warning?: string;
}

/** The key's quota after a top-up, a set count or a refund. `success` is always true. */
export interface AdjustmentDecision extends LimitDecision {
  /** True if the idempotency key was used before, so that this call changed nothing. */
  readonly duplicate: boolean;
  /** Only with `carryOver`: the key whose credits the call applies to, such as `header:x-api-key=k1` or `key=ann`. */
  readonly account?: string;
}

/** The result of `settle`. */
export interface SettlementResult {
  /**
   * False if the call changed nothing, for example because the reservation was already settled.
   */
  readonly found: boolean;
}

/** The owner's state for one key, under a rule or one of its plans. */
export interface AccountState extends CommandResult {
  readonly plan?: string;
}

/** An account as the service binding returns it: with the fields of a decision on the key's next request. */
export interface AccountResult
  extends AccountState,
    Pick<LimitDecision, "success" | "used" | "reset" | "retryAfter" | "reason" | "source" | "quotas"> {
  readonly remaining: number;
  /** After `block`: set if the key already had a longer ban, which stays in force. To shorten that ban, pass `replace`. */
  readonly keptLongerBan?: true;
  /** Why the call may not have the effect that you expect. */
  readonly warning?: string;
}

/** A rule as the API and the dashboard display it. */
export interface RuleSummary extends RuleSettings {
  readonly name: string;
  readonly version: string;
  /**
   * Only for a plan that shares `version` with its rule: the id that a temporary change of this plan has as
   * `ruleVersion`.
   */
  readonly variantId?: string;
  readonly plan?: string;
  readonly limit: number;
  /** The highest limit that an override can have. Set only if a token bucket's `burst` lowers that maximum. */
  readonly maxOverride?: number;
  readonly windowMs: number;
  readonly threshold: number;
  readonly algorithm: Rule["algorithm"] | "concurrent";
  readonly mode: Rule["mode"];
  readonly guarantee: string;
  /** Whether the rule records the clients' usage. */
  readonly usage?: true;
  readonly onFailure: Rule["onFailure"];
}

/** A claimed key: its owner counts the requests of all isolates. */
export interface Claim {
  readonly rule: string;
  readonly plan?: string;
  /** The readable key if keys are displayed, or else its hash. */
  readonly key: string;
  readonly claimedUntil: number | null;
  readonly blockedUntil: number | null;
  /** The end of a manual or automatic ban. Null if the key is not banned. */
  readonly bannedUntil: number | null;
  /** Missing if the key's owner was not asked, or did not reply. */
  readonly state?: ClientState;
  /** The last rejection of a client about which the hubs have no announcement. */
  readonly rejectedAt?: number;
}

/**
 * Top-ups, set counts and refunds for the HTTP API and the service binding. Every call throws `BadRequest` if it is invalid, and
 * `Unavailable` if the key's owner is unreachable.
 */
import type { Env } from "../../platform/env.ts";
import type { Adjustment } from "../../shared/protocol/commands.ts";
import { ceilCost, roundCost } from "../../shared/rules/cost.ts";
import { resolveAnchor } from "../../worker/calls/anchor.ts";
import { BadRequest } from "../../worker/calls/errors.ts";
import type { NamedKey } from "../../worker/calls/named-key.ts";
import type { NamedKeys } from "../../worker/calls/named-keys.ts";
import { Operations } from "../../worker/calls/operations.ts";
import type { AdjustmentDecision } from "../../worker/calls/results.ts";
import type { RuleLookup } from "../../worker/calls/rule-names.ts";
import { parseAdjustment } from "./adjustment-schemas.ts";
import { writeAuditLog } from "./change-log.ts";

export class AdjustmentsApi {
  readonly #rules: RuleLookup;
  readonly #keys: NamedKeys;
  readonly #operations: Operations;

  constructor(env: Env, rules: RuleLookup, keys: NamedKeys) {
    this.#rules = rules;
    this.#keys = keys;
    this.#operations = new Operations(env, rules, keys);
  }

  /**
   * Applies an adjustment, and writes the audit log. The dashboard's history omits adjustments, because those of a payment system
   * would displace the changes that operators made.
   * @param by the caller, for the audit log
   */
  async adjust(type: Adjustment["type"], input: unknown, by: string): Promise<AdjustmentDecision> {
    const { amount, idempotencyKey, who, ...client } = parseAdjustment(type, input);
    const { index, rule } = this.#rules.resolve(client);
    const { key, plan } = client;
    const cost = type === "refund" ? roundCost(rule.cost * ceilCost(amount)) : amount;
    // An operator may have copied the key from a list or a report. Otherwise `key=bob` would adjust another client than bob.
    const displayed = this.#keys.find(index, key, false);
    const request = {
      index,
      rule,
      key,
      isLookup: displayed !== undefined,
      cost,
      calendar: resolveAnchor(rule, client.anchor),
      limit: plan === undefined ? undefined : ("rule" as const),
    };
    const { hash } = displayed ?? (this.#keys.find(index, key, true) as NamedKey);
    const entry = { by, ...(who && { who }), what: type, rule: rule.name, key: hash, amount };
    try {
      const decision = await this.#operations.adjust(request, type, idempotencyKey);
      if (!decision.duplicate) writeAuditLog(entry, "done");
      return decision;
    } catch (error) {
      if (!(error instanceof BadRequest)) writeAuditLog(entry, "unknown");
      throw error;
    }
  }
}

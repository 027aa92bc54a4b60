/**
 * The name of the Durable Object that owns a key's counter. It depends only on the rule and the key, so all
 * isolates reach the same owner.
 */
import type { KeyHash } from "../../protocol/policy.ts";
import type { Rule } from "../rule.ts";

/**
 * The number of hex digits of the key's hash that select a shared owner. They are the last 32 bits, because
 * the start of the hash (the tag) already determines the window offset.
 */
const SHARD_HEX_DIGITS = 8;

/** The owner of a rule with `lacksOwners`. Every call to it fails inside the isolate. */
export const NO_OWNER = "no-owner";

/**
 * Returns the name of the owner of `key`: a dedicated object, or with `owners = N` one of N shared objects.
 * The name includes the rule's version, so a new version starts with new counters.
 */
export function getOwnerName(rule: Pick<Rule, "ruleId" | "owners" | "lacksOwners">, key: KeyHash): string {
  if (rule.lacksOwners) {
    return NO_OWNER;
  }
  if (rule.owners === 0) {
    return `${rule.ruleId}.${key}`;
  }
  const shard = Number.parseInt(key.slice(-SHARD_HEX_DIGITS), 16) % rule.owners;
  return `${rule.ruleId}.shared-${shard}`;
}

/** Returns the name of the Durable Object that measures a rule's accuracy. An erasure reaches it without the plug-in. */
export const getAuditorName = (ruleVersion: string): string => `accuracy:${ruleVersion}`;

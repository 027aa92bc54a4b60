/**
 * Hashes the fields of a rule. The hash tells two rules with one name apart, and is part of the second one's id. It also
 * replaces a malformed entry of RULE_IDS (rule-ids.ts).
 *
 * Counters and bans are stored under it in both cases, so it is frozen. A new field does not have to join it.
 */

import { ALGORITHMS } from "../../algorithms/table.ts";
import { IPV6_PREFIX_DEFAULT } from "../../request/address.ts";
import { listExceptions } from "../matching/exceptions.ts";
import { canonicalizePattern, EVERY_PATH } from "../matching/path-pattern.ts";
import type { Rule } from "../rule-types.ts";
import { hashVersion } from "./rule-versions.ts";

/**
 * Hashes a rule into its version. Equivalent spellings get the same version, such as methods in another
 * order, or a path with a trailing slash.
 */
export function computeVersion(rule: Omit<Rule, "name" | "ruleId">): string {
  const { paths, methods } = rule.match;
  const [path = EVERY_PATH] = paths;
  const match = [canonicalizePattern(path), methods === undefined ? null : [...methods].sort()];
  const { key, limit, window, threshold, algorithm, onFailure, deadline, align, mode } = rule;
  const baseFields = [match, key, limit, window, threshold, algorithm, onFailure, deadline, align, mode];
  return hashVersion(JSON.stringify([...baseFields, ...getOptionalHashFields(rule)]));
}

/** Returns the fields that are hashed only if a rule uses them. */
function getOptionalHashFields(rule: Omit<Rule, "name" | "ruleId">): unknown[] {
  const { limit, burst, lease, grace, cost, costBy, blockFor, owners, missing, ipv6Prefix, plan } = rule;
  const { isCandidate, action } = rule;
  const { paths, methods: _, ...conditions } = rule.match;
  const [exception, ...otherExceptions] = listExceptions(rule.match);
  if (exception !== undefined && otherExceptions.length === 0) {
    conditions.not = exception;
  }
  const used = {
    ...(rule.excessMax !== undefined && { excessMax: rule.excessMax }),
    ...(burst !== limit && { burst }),
    // Version 0.3.0 stored the counters of token buckets under a hash without `lease`.
    ...(lease !== 0 && !ALGORITHMS[rule.algorithm].refillsEvenly && { lease }),
    ...(grace !== 0 && { grace }),
    ...(cost !== 1 && { cost }),
    ...(blockFor !== undefined && { blockFor }),
    ...(rule.blockAgain !== undefined && { blockAgain: rule.blockAgain }),
    ...(rule.waitMax !== undefined && { waitMax: rule.waitMax }),
    ...(owners !== 0 && { owners }),
    ...(rule.spread === "auto" && { spread: rule.spread }),
    ...(paths.length === 0 && { byName: true }),
    ...(paths.length > 1 && { paths: paths.slice(1).map(canonicalizePattern) }),
    ...(Object.keys(conditions).length > 0 && { conditions }),
    ...(missing !== "ip" && { missing }),
    ...(ipv6Prefix !== IPV6_PREFIX_DEFAULT && { ipv6Prefix }),
    ...(rule.ipv4Prefix !== undefined && { ipv4Prefix: rule.ipv4Prefix }),
    ...(costBy !== undefined && { costBy }),
    ...(rule.costAfter !== undefined && { costAfter: rule.costAfter }),
    // A shorthand has the version of the classes that it stands for.
    ...(rule.count !== undefined && { count: { ...rule.count, shorthand: undefined } }),
    ...(rule.atOnce === true && { atOnce: true }),
    ...(rule.calendar !== undefined && { calendar: rule.calendar }),
    ...(plan !== undefined && { plan: [plan.by, plan.like ?? plan.name ?? null] }),
    ...(isCandidate === true && { isCandidate }),
    ...(rule.allow.length > 0 && { allow: rule.allow }),
    ...(rule.deny.length > 0 && { deny: rule.deny }),
    ...((action.kind !== "deny" || Object.keys(action).length > 2 || action.status !== 429) && { action }),
  };
  return Object.keys(used).length === 0 ? [] : [used];
}

/** Compiles a rule's request conditions, other than path and method, into predicates. */

import type { ClientAddress } from "../../request/address.ts";
import type { RequestAttributes } from "../../request/attributes.ts";
import { parseHeaderValues } from "../../request/header-value.ts";
import {
  createHeaderPart,
  getPartValues,
  normalizePartValue,
  parseKeyPart,
} from "../../request/key-parts.ts";
import { stripTrailingDot } from "../../request/url.ts";
import { getIpRanges, type IpRanges } from "../lists/ip-ranges.ts";
import { parseHeaderEntry } from "../parsing/rule-schema.ts";
import type { Conditions, Rule } from "../rule.ts";
import { compileValuePattern, isPattern } from "./value-pattern.ts";

/** Returns true if the request meets the condition. */
export type Condition = (attributes: RequestAttributes) => boolean;

/** Matches any value of a header or parameter. */
const ANY = "*";

/**
 * Compiles all conditions except paths and methods.
 * @param requireAll if a header or parameter has several values, all of them must match, because an origin
 *   may use any one
 */
export function compileConditions(
  { hosts, headers, query, country, asn }: Conditions,
  requireAll = false,
): readonly Condition[] {
  const conditions: Condition[] = [];
  if (hosts !== undefined) {
    conditions.push(compileHostCondition(hosts));
  }
  for (const [name, values] of Object.entries(headers ?? {})) {
    conditions.push(
      values.includes(ANY)
        ? (attributes) => attributes.header(name) !== undefined
        : compileHeaderCondition(name, values, requireAll),
    );
  }
  for (const [name, values] of Object.entries(query ?? {})) {
    conditions.push(compileQueryCondition(name, values, requireAll));
  }
  if (country !== undefined) {
    conditions.push((attributes) => includes(country, attributes.country));
  }
  if (asn !== undefined) {
    conditions.push((attributes) => includes(asn, attributes.asn));
  }
  return conditions;
}

const includes = <T>(values: readonly T[], value: T | undefined): boolean =>
  value !== undefined && values.includes(value);

/**
 * One value in the rule, such as `a, b`, can stand for several header lines. The request must then have all
 * of them.
 */
function compileHeaderCondition(name: string, values: readonly string[], requireAll: boolean): Condition {
  const part = createHeaderPart(name);
  const matches = compileValueMatcher(values, (value) => joinValues(parseHeaderValues(name, value)));
  return (attributes) => {
    const lines = getPartValues(part, attributes);
    if (lines.length === 0) {
      return matches("") && attributes.header(name) !== undefined;
    }
    if (lines.length > 1 && matches(joinValues(lines), true)) {
      return true;
    }
    return requireAll ? lines.every((line) => matches(line)) : lines.some((line) => matches(line));
  };
}

/**
 * Returns a predicate that is true if a string equals one of the values or matches one of the patterns.
 * @param normalize converts literal values to their canonical form
 */
function compileValueMatcher(
  values: readonly string[],
  normalize: (value: string) => string = (value) => value,
): (actual: string, exactOnly?: boolean) => boolean {
  const exact = new Set(values.filter((value) => !isPattern(value)).map(normalize));
  const patterns = values.filter(isPattern).map(compileValuePattern);
  return (actual, exactOnly = false) =>
    exact.has(actual) || (!exactOnly && patterns.some((matchesPattern) => matchesPattern(actual)));
}

const joinValues = (lines: readonly string[]): string => Array.from(new Set(lines)).join(", ");

function compileQueryCondition(name: string, values: readonly string[], requireAll: boolean): Condition {
  const matches = compileValueMatcher(values);
  const isAccepted = (value: string): boolean => values.includes(ANY) || matches(value);
  return (attributes) => {
    const actual = attributes.query(name);
    if (!requireAll || actual.length < 2) {
      return actual.some(isAccepted);
    }
    // An empty value beside others may stand for a parameter that the application does not see.
    return actual.every((value) => value !== "" && isAccepted(value));
  };
}

function compileHostCondition(hosts: readonly string[]): Condition {
  const exact = new Set(hosts.filter((host) => !host.startsWith("*.")));
  const suffixes = hosts.filter((host) => host.startsWith("*.")).map((host) => host.slice(1));
  return ({ hostname }) => {
    const host = stripTrailingDot(hostname);
    return exact.has(host) || suffixes.some((suffix) => host.endsWith(suffix));
  };
}

/**
 * Returns a condition that is true if a request belongs to the rule's plan, or `undefined` if the rule has no
 * plans.
 */
export function compilePlanCondition({ plan }: Rule): Condition | undefined {
  if (plan === undefined) {
    return undefined;
  }
  const part = parseKeyPart(plan.by);
  const matchesPlan = compilePlanMatcher(plan);
  // A request with several values is in the plan of each.
  return (attributes) => {
    const values = part === undefined || part.kind === "ip" ? [] : getPartValues(part, attributes);
    return values.length === 0 ? matchesPlan(undefined) : values.some(matchesPlan);
  };
}

/** A repeated header can name several plans. Only the lowest applies, because they share the client's counter. */
export function compileLowestPlanCondition(rule: Rule, rules: readonly Rule[]): readonly Condition[] {
  const part = parseKeyPart(rule.plan?.by ?? "");
  if (part?.kind !== "header") {
    return [];
  }
  const plans = rules.filter(({ ruleId }) => ruleId === rule.ruleId).sort((a, b) => a.limit - b.limit);
  let lower: readonly (Condition | undefined)[] | undefined;
  return [
    (attributes) => {
      if (getPartValues(part, attributes).length < 2) {
        return true;
      }
      lower ??= plans.slice(0, plans.indexOf(rule)).map(compilePlanCondition);
      return !lower.some((isInPlan) => isInPlan?.(attributes));
    },
  ];
}

/**
 * Returns a predicate that is true if a plan name selects this plan. A name that matches no plan selects the
 * rule's default limit.
 */
export function compilePlanMatcher(plan: NonNullable<Rule["plan"]>): (actual: string | undefined) => boolean {
  const part = parseKeyPart(plan.by);
  const { name, like = name, others } = plan;
  const normalize = (value: string): string =>
    part === undefined || part.kind === "ip" ? value : normalizePartValue(part, value);
  const matchesThisPlan = like === undefined ? undefined : compileValueMatcher([like], normalize);
  const matchesOtherPlan = compileValueMatcher(others, normalize);
  return (actual) =>
    actual === undefined
      ? matchesThisPlan === undefined
      : matchesThisPlan?.(actual) !== false && !matchesOtherPlan(actual);
}

/** A list of IP addresses, CIDR ranges and header values. */
export class AccessList {
  readonly #ranges: IpRanges;
  readonly #headers: readonly Condition[];

  /** @param requireAll true if every value of a header must be listed, not just one */
  constructor(entries: readonly string[], requireAll: boolean) {
    const headers = new Map<string, string[]>();
    for (const item of entries) {
      const header = parseHeaderEntry(item);
      if (header !== undefined) {
        const values = headers.get(header.name) ?? [];
        headers.set(header.name, values);
        values.push(header.value);
      }
    }
    this.#ranges = getIpRanges(entries);
    this.#headers = Array.from(headers, ([name, values]) => compileHeaderCondition(name, values, requireAll));
  }

  /** True if the client's IP address or one of the request's headers is listed. */
  has(attributes: RequestAttributes, client: ClientAddress): boolean {
    if (!this.#ranges.isEmpty && this.#ranges.has(client)) {
      return true;
    }
    return this.#headers.some((isListed) => isListed(attributes));
  }
}

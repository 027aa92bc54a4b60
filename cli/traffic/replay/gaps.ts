/**
 * Adapts rules that need data which the log does not contain. Such a rule is applied to more requests than it
 * really covers, rather than fewer. Otherwise a limit could seem to affect no client, and then reject
 * customers in production.
 */

import { escapeUnsafe } from "../../../shared/quote.ts";
import { findPartKind, type KeyPartKind } from "../../../shared/request/key-part-kinds.ts";
import { formatCostSource } from "../../../shared/rules/costs/response-cost.ts";
import { listExceptions } from "../../../shared/rules/matching/exceptions.ts";
import type { Conditions, Rule } from "../../../shared/rules/rule.ts";
import type { AvailableFields } from "./log-profile.ts";

export interface LogGap {
  readonly rule: string;
  /** What the log lacks, such as `the header x-api-key`. */
  readonly lacks: string;
  /** A clause that says how requests were counted instead. */
  readonly instead: string;
}

/** A rule, adapted to the fields of the log. `rule` is undefined if it cannot be replayed at all. */
export interface AdaptedRule {
  readonly rule: Rule | undefined;
  readonly gaps: readonly LogGap[];
}

export function adaptRuleToLog(rule: Rule, fields: AvailableFields): AdaptedRule {
  const gaps: LogGap[] = [];
  const addGap = (lacks: readonly string[], instead: string): void => {
    if (lacks.length > 0) {
      gaps.push({ rule: rule.name, lacks: escapeUnsafe(lacks.join(" and ")), instead });
    }
  };
  if (rule.atOnce === true) {
    addGap(["request durations"], "this concurrency limit was not replayed");
    return { rule: undefined, gaps };
  }
  if (rule.match.paths.length === 0) {
    addGap(["where your code applies a rule by name"], "this rule, which has no match, counted no requests");
  }
  if (rule.waitMax !== undefined) {
    addGap(["how long clients would wait"], "requests that would be queued were counted as rejected");
  }
  const { not, ...match } = rule.match;
  const conditions = dropMissingConditions(match, fields);
  addGap(conditions.lacks, "that condition was ignored");
  const findLacks = (exception: Conditions): readonly string[] =>
    dropMissingConditions(exception, fields).lacks;
  const excepted = [...new Set(listExceptions(rule.match).flatMap(findLacks))];
  const usable = listExceptions(rule.match).filter((exception) => findLacks(exception).length === 0);
  addGap(excepted, "the exception in match.not was ignored");
  const parts = rule.key.flatMap((part) => findMissingPart(part, fields) ?? []);
  addGap(parts, "clients were counted by IP address");
  const plan = rule.plan === undefined ? undefined : findMissingPart(rule.plan.by, fields);
  if (plan !== undefined) {
    // Clients without a plan are counted by the first of the rule's variants, so the variants for named plans
    // are dropped.
    if (rule.plan?.name !== undefined) {
      return { rule: undefined, gaps: [] };
    }
    addGap([plan], "every client got the default limit");
  }
  const lists = [rule.allow, rule.deny].map((list) => list.filter((item) => !isMissing(item, fields)));
  const [allow = [], deny = []] = lists;
  const unusable = [...rule.allow, ...rule.deny].filter((item) => isMissing(item, fields));
  addGap([...new Set(unusable.map(describeItemHeader))], "those allow and deny entries were ignored");
  return {
    rule: {
      ...rule,
      ...adaptCharging(rule, fields, addGap),
      match: {
        ...conditions.kept,
        paths: match.paths,
        ...(not !== undefined && usable.length > 0 && { not: excepted.length === 0 ? not : usable }),
      },
      ...(parts.length > 0 && { missing: "ip" as const }),
      allow,
      deny,
    },
    gaps,
  };
}

type AddGap = (lacks: readonly string[], instead: string) => void;

/** Returns the changes to a rule's cost and `count` settings that the log's fields require. */
function adaptCharging(rule: Rule, fields: AvailableFields, addGap: AddGap): Partial<Rule> {
  const { count, costBy, costAfter } = rule;
  const changed: { -readonly [K in keyof Rule]?: Rule[K] | undefined } = {};
  if (costBy !== undefined && !fields.hasHeader(costBy.header)) {
    addGap([describeHeader(costBy.header)], `each request was charged ${rule.cost}`);
    changed.costBy = undefined;
  }
  if (costAfter !== undefined) {
    addGap([formatCostSource(costAfter)], `each request was charged ${rule.cost}`);
    changed.costAfter = undefined;
    changed.defaultHoldMax = undefined;
  }
  if (count === undefined) {
    return changed as Partial<Rule>;
  }
  const { headers, ...byStatus } = count;
  const { status } = byStatus;
  if (headers !== undefined) {
    addGap(["response headers"], "responses were counted regardless of their headers");
  }
  if (status !== undefined && !fields.status) {
    addGap(["status codes"], "every request was counted");
  }
  changed.count = status !== undefined && fields.status ? byStatus : undefined;
  return changed as Partial<Rule>;
}

/** Returns the conditions that the log can evaluate (`kept`), and the data that the others need (`lacks`). */
function dropMissingConditions(
  { hosts, headers, country, asn, ...remaining }: Conditions,
  fields: AvailableFields,
): { readonly kept: Conditions; readonly lacks: readonly string[] } {
  const named = Object.entries(headers ?? {});
  const known = named.filter(([name]) => fields.hasHeader(name));
  return {
    kept: {
      ...remaining,
      ...(hosts !== undefined && fields.host && { hosts }),
      ...(known.length > 0 && { headers: Object.fromEntries(known) }),
      ...(country !== undefined && fields.country && { country }),
    },
    lacks: [
      ...(hosts !== undefined && !fields.host ? ["hosts"] : []),
      ...named.filter(([name]) => !fields.hasHeader(name)).map(([name]) => describeHeader(name)),
      ...(country !== undefined && !fields.country ? ["countries"] : []),
      ...(asn !== undefined ? ["networks (asn)"] : []),
    ],
  };
}

const describeHeader = (name: string): string => `the header ${name}`;

/**
 * Describes the data that a key part needs and the log lacks. Returns `undefined` if nothing is missing.
 * @param part a key part, or the value `code` of `limits.by`
 */
function findMissingPart(part: string, fields: AvailableFields): string | undefined {
  const kind = findPartKind(part);
  if (kind === undefined) {
    return "the plans that your code selects";
  }
  const name = part.slice(kind.length + 1);
  const missing: Readonly<Record<KeyPartKind, string | false>> = {
    all: false,
    ip: false,
    header: !fields.hasHeader(name.toLowerCase()) && describeHeader(name),
    cookie: !fields.hasHeader("cookie") && `the cookie ${name}`,
    query: false,
    path: false,
    host: !fields.host && "hosts",
    method: false,
    country: !fields.country && "countries",
    asn: "networks (asn)",
  };
  return missing[kind] || undefined;
}

/** An item of an allow or deny list is an IP address or `header:NAME=VALUE`. */
const describeItemHeader = (item: string): string =>
  describeHeader(item.slice("header:".length).split("=")[0] ?? "");
const isMissing = (item: string, fields: AvailableFields): boolean =>
  item.startsWith("header:") &&
  !fields.hasHeader(describeItemHeader(item).slice(describeHeader("").length).toLowerCase());

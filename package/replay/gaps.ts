/**
 * What rules ask for and a log does not have. Such a rule is counted for more requests than it covers rather than for fewer:
 * a limit that seems to hit nobody would be found out by customers.
 */
import { visible } from "../../shared/quote.ts";
import { sourceOf } from "../../shared/rules/answers.ts";
import type { Conditions, Rule } from "../../shared/rules/rule.ts";
import type { Fields } from "./seen.ts";

export interface Gap {
  readonly rule: string;
  /** What the log lacks, as in `the header x-api-key`. */
  readonly lacks: string;
  /** How it was counted instead: a clause. */
  readonly instead: string;
}

/** A rule as the log lets it be counted; none if it cannot be counted at all. */
export interface Fitted {
  readonly rule: Rule | undefined;
  readonly gaps: readonly Gap[];
}

export function asLogged(rule: Rule, fields: Fields): Fitted {
  const gaps: Gap[] = [];
  const lacking = (lacks: readonly string[], instead: string): void => {
    if (lacks.length > 0) gaps.push({ rule: rule.name, lacks: visible(lacks.join(" and ")), instead });
  };
  if (rule.atOnce === true) {
    lacking(["how long requests took"], "it was left out, as it limits how many are under way at once");
    return { rule: undefined, gaps };
  }
  if (rule.waitMax !== undefined)
    lacking(
      ["how long clients would wait"],
      "requests that would wait for their turn were counted as denied",
    );
  const { not, ...match } = rule.match;
  const asked = withoutMissing(match, fields);
  lacking(asked.lacks, "all requests that it would otherwise cover were counted");
  const excepted = not === undefined ? [] : withoutMissing(not, fields).lacks;
  lacking(excepted, "no request was excepted");
  const parts = rule.key.flatMap((part) => missingPart(part, fields) ?? []);
  lacking(parts, "clients were told apart by their addresses");
  const plan = rule.plan === undefined ? undefined : missingPart(rule.plan.by, fields);
  if (plan !== undefined) {
    // Who has no plan is counted by the first rule of them all.
    if (rule.plan?.name !== undefined) return { rule: undefined, gaps: [] };
    lacking([plan], "everybody was taken to have no plan");
  }
  const lists = [rule.allow, rule.deny].map((list) => list.filter((item) => !isMissing(item, fields)));
  const [allow = [], deny = []] = lists;
  const listed = [...rule.allow, ...rule.deny].filter((item) => isMissing(item, fields));
  lacking([...new Set(listed.map(headerOf))], "nobody was allowed or denied by it");
  return {
    rule: {
      ...rule,
      ...chargeable(rule, fields, lacking),
      match: {
        ...asked.kept,
        paths: match.paths,
        ...(not !== undefined && excepted.length === 0 && { not }),
      },
      ...(parts.length > 0 && { missing: "ip" as const }),
      ...{ allow, deny },
    },
    gaps,
  };
}

type Lacking = (lacks: readonly string[], instead: string) => void;

/** What a request is charged, as far as the log tells. */
function chargeable(rule: Rule, fields: Fields, lacking: Lacking): Partial<Rule> {
  const { count, costBy, costAfter } = rule;
  const changed: { -readonly [K in keyof Rule]?: Rule[K] | undefined } = {};
  if (costBy !== undefined && !fields.hasHeader(costBy.header)) {
    lacking([header(costBy.header)], `each request was charged ${rule.cost}`);
    changed.costBy = undefined;
  }
  if (costAfter !== undefined) {
    lacking([sourceOf(costAfter)], `each request was charged ${rule.cost}`);
    changed.costAfter = undefined;
  }
  if (count === undefined) return changed as Partial<Rule>;
  const { status, headers } = count;
  if (headers !== undefined)
    lacking(["the answers' headers"], "answers were counted whatever headers they had");
  if (status !== undefined && !fields.status) lacking(["the answers' status"], "every request was counted");
  changed.count = status !== undefined && fields.status ? { status } : undefined;
  return changed as Partial<Rule>;
}

/** The conditions that can be looked at, and what the others need. */
function withoutMissing(
  { hosts, headers, country, asn, ...kept }: Conditions,
  fields: Fields,
): { readonly kept: Conditions; readonly lacks: readonly string[] } {
  const named = Object.entries(headers ?? {});
  const known = named.filter(([name]) => fields.hasHeader(name));
  return {
    kept: {
      ...kept,
      ...(hosts !== undefined && fields.host && { hosts }),
      ...(known.length > 0 && { headers: Object.fromEntries(known) }),
      ...(country !== undefined && fields.country && { country }),
    },
    lacks: [
      ...(hosts !== undefined && !fields.host ? ["hosts"] : []),
      ...named.filter(([name]) => !fields.hasHeader(name)).map(([name]) => header(name)),
      ...(country !== undefined && !fields.country ? ["countries"] : []),
      ...(asn !== undefined ? ["networks (asn)"] : []),
    ],
  };
}

const header = (name: string): string => `the header ${name}`;

/** What a part of a key needs that the log does not have. */
function missingPart(part: string, fields: Fields): string | undefined {
  const [kind = "", ...rest] = part.split(":");
  const name = rest.join(":");
  if (kind === "header") return fields.hasHeader(name.toLowerCase()) ? undefined : header(name);
  if (kind === "cookie") return fields.hasHeader("cookie") ? undefined : `the cookie ${name}`;
  if (kind === "country") return fields.country ? undefined : "countries";
  if (kind === "code") return "the plans that your code names";
  if (kind === "host") return fields.host ? undefined : "hosts";
  return kind === "asn" ? "networks (asn)" : undefined;
}

/** An item of a list of clients: an address or `header:NAME=VALUE`. */
const headerOf = (item: string): string => header(item.slice("header:".length).split("=")[0] ?? "");
const isMissing = (item: string, fields: Fields): boolean =>
  item.startsWith("header:") && !fields.hasHeader(headerOf(item).slice(header("").length).toLowerCase());

/**
 * What is tried with the same requests: the deployment as it is, and the same with one change each. A rule that denies nobody
 * yet is tried as one that does, and each limit of `--limit` in the place of each rule's own.
 */
import { CALENDAR_UNITS, windowName } from "../../shared/calendar.ts";
import { denies, formatProblem, parseRules, type Rule } from "../../shared/rules/rule.ts";
import { parseRuleIds } from "../../shared/rules/rule-ids.ts";
import { epochMs } from "../../shared/time.ts";
import { fail } from "../cli/cli.ts";
import { asLogged, type Fitted, type Gap } from "./gaps.ts";
import type { Quota } from "./quota.ts";
import type { Deployment, Table } from "./rules.ts";
import type { Fields } from "./seen.ts";

/** A rule of which is told who it would deny. */
export interface Tried {
  readonly name: string;
  /** As it was run; of a rule with plans that for clients without one. */
  readonly rule: Rule;
  /** Why it denies nobody today; left out if it does. */
  readonly dormant?: string;
}

/** One run over the log. */
export interface Trial {
  readonly rules: readonly Rule[];
  /** The rules of `rules` that are told of, by name. */
  readonly tried: readonly Tried[];
}

/** What a rule would do with another limit. */
export interface OtherLimit extends Trial {
  readonly limit: number;
  readonly window: string;
}

export interface Trials {
  readonly deployed: readonly Trial[];
  readonly others: readonly OtherLimit[];
  readonly gaps: readonly Gap[];
}

/** Each costs a few microseconds for each request, and up to 75 MB. */
const TRIALS_MAX = 64;

/**
 * @param only the one rule that is told of
 * @param isLive a cluster runs the rules, all at once: what denies nobody is left as it is
 */
export function trialsOf(
  deployment: Deployment,
  fields: Fields,
  quotas: readonly Quota[],
  only: string | undefined,
  isLive = false,
): Trials {
  const { tables } = deployment;
  const written = rulesIn(tables, deployment);
  const fitted = written.map((rule) => asLogged(rule, fields));
  const rules = usable(fitted, deployment);
  const isWanted = ({ name }: Rule): boolean => only === undefined || name === only;
  if (only !== undefined && !written.some(isWanted)) {
    const names = [...new Set(written.map(({ name }) => name))].join(", ");
    fail(`--rule ${only}: there is no such rule; there are ${names}`);
  }
  const active = rules.filter(denies);
  const dormant = rules.filter((rule) => !denies(rule));
  const triedOf = (all: readonly Rule[]): readonly Tried[] =>
    firsts(all.filter(isWanted)).map((rule) => ({
      ...{ name: rule.name, rule },
      ...(!denies(rule) && { dormant: whyDormant(rule, deployment) }),
    }));
  const deployed = isLive
    ? [{ rules, tried: triedOf(rules) }]
    : [
        { rules: active, tried: triedOf(active) },
        ...triedOf(dormant).map((one) => ({ rules: woken(one.name, dormant, active), tried: [one] })),
      ].filter(({ tried }) => tried.length > 0);
  const others = deployed.flatMap(({ tried }) =>
    tried
      .filter(({ rule }) => rule.isCandidate !== true)
      .flatMap((one) => quotas.flatMap((quota) => otherLimit(one, quota, deployment, fields))),
  );
  if (deployed.length + others.length > TRIALS_MAX)
    fail(
      `${deployed.length + others.length} runs are too many at once: choose one rule with --rule NAME, or fewer limits`,
    );
  const gaps = fitted.flatMap((one) => one.gaps).filter(({ rule }) => only === undefined || rule === only);
  return { deployed, others, gaps: distinct(gaps) };
}

const usable = (fitted: readonly Fitted[], { enforce }: Deployment): readonly Rule[] =>
  fitted.flatMap(({ rule }) => (rule === undefined || enforce ? (rule ?? []) : { ...rule, mode: "shadow" }));

function rulesIn(tables: readonly Table[], { ruleIds }: Deployment, context = ""): readonly Rule[] {
  const parsed = parseRules(tables, undefined, parseRuleIds(ruleIds, epochMs(Date.now())).ids);
  return parsed.ok ? parsed.rules : fail(`${context}${parsed.problems.map(formatProblem).join("; ")}`);
}

/** Of rules that are plans of one the first. */
const firsts = (rules: readonly Rule[]): readonly Rule[] =>
  rules.filter((rule, at) => rules.findIndex(({ name }) => name === rule.name) === at);

/** The rules that deny, and with them one more. A candidate stands in for its rule. */
function woken(name: string, dormant: readonly Rule[], active: readonly Rule[]): readonly Rule[] {
  const own = dormant.filter((rule) => rule.name === name);
  const replaced = own[0]?.isCandidate === true ? name.slice(0, name.lastIndexOf(".")) : undefined;
  const others = active.filter((rule) => rule.name !== replaced);
  return [...others, ...own.map(awake)];
}

const awake = (rule: Rule): Rule => ({
  ...rule,
  mode: "enforce",
  ...(rule.action.kind === "tag" && { action: { kind: "deny", status: 429 } as const }),
});

function whyDormant({ mode, action, isCandidate }: Rule, { enforce }: Deployment): string {
  if (isCandidate === true) return "a candidate";
  if (!enforce) return "ENFORCE is off";
  return mode === "shadow"
    ? "in shadow mode"
    : `it ${action.kind === "tag" ? "tags requests" : "denies"} only`;
}

/** Everything as it is, but for one limit. */
function otherLimit(
  { name, dormant }: Tried,
  { limit, window }: Quota,
  deployment: Deployment,
  fields: Fields,
): OtherLimit | [] {
  const changed = deployment.tables.map((table) =>
    table.name === name ? withQuota(table, limit, window) : table,
  );
  const fitted = rulesIn(changed, deployment, `--limit ${limit}: `).map((rule) => asLogged(rule, fields));
  const rules = usable(fitted, deployment);
  const active = rules.filter(denies);
  const rule = rules.find((one) => one.name === name);
  if (rule === undefined) return [];
  const asleep = rules.filter((one) => !denies(one));
  return {
    rules: dormant === undefined ? active : woken(name, asleep, active),
    tried: [{ name, rule }],
    limit: rule.limit,
    window: windowName(rule),
  };
}

/** What was written to go with the rule's own limit goes with no other. */
function withQuota(table: Table, limit: number, window: string | undefined): Table {
  const { threshold, burst, grace } = table;
  const changed: Record<string, unknown> = { ...table, limit };
  delete changed.candidate;
  if (typeof threshold === "number") changed.threshold = Math.min(threshold, limit);
  if (typeof grace === "number") changed.grace = Math.min(grace, limit);
  if (typeof burst === "number")
    changed.burst = Math.max(1, Math.round((burst * limit) / Number(table.limit)));
  if (window === undefined) return changed;
  // Days and months begin at midnight for everybody, and other windows in no time zone.
  for (const name of isCalendar(window) ? ["algorithm", "align", "burst"] : ["time_zone"])
    delete changed[name];
  return { ...changed, window };
}

const isCalendar = (window: unknown): boolean => CALENDAR_UNITS.some((unit) => unit === window);

const distinct = (gaps: readonly Gap[]): readonly Gap[] =>
  gaps.filter(
    (gap, at) => gaps.findIndex(({ rule, lacks }) => rule === gap.rule && lacks === gap.lacks) === at,
  );

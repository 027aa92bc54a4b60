/**
 * Converts the option `rules` of `createLimiter` to ordinary rules, as `parseRules` reads them. The Worker and `onecount check` both
 * use this file, so they agree on the defaults:
 *
 * - The property's name is the rule's name.
 * - A rule without `match` counts only the calls and middlewares that name it.
 * - A limit of 10 or less is exact, and so is a quota per calendar day, week, month or year.
 * - A rule for GET also covers HEAD, because routers run the GET handler for it.
 * - The caller chooses the plan, unless `limits.by` names another source.
 * - Counters have stable ids, with or without the variable RULE_IDS.
 */
import { isConcurrencyLimit } from "../algorithms/table.ts";
import { CALENDAR_UNITS } from "../calendar.ts";
import { type ParsedRules, parseRules } from "./rule.ts";
import { RuleIds } from "./rule-ids.ts";
import { isTable, PLAN_PATTERNS_FIELD, PLAN_SELECTOR_FIELD } from "./rule-schema.ts";
import type { VersionResolver } from "./rule-versions.ts";

/** Up to this limit a rule is exact by default. Otherwise five login attempts would become five in each isolate. */
export const EXACT_LIMIT_MAX = 10;

type RawRule = Readonly<Record<string, unknown>>;

/** Never throws. Invalid values are passed on unchanged, so that `parseRules` reports them. */
export function toRawRules(definitions: Readonly<Record<string, unknown>>): readonly unknown[] {
  return Object.entries(definitions).map(([name, definition]) =>
    isTable(definition) ? applyDefaults(name, omitUndefined(definition)) : definition,
  );
}

/**
 * Parses the result of `toRawRules`.
 * @param ids the variable RULE_IDS, if the project has it
 */
export const parseCodeRules = (
  rawRules: readonly unknown[],
  versions?: VersionResolver,
  ids: RuleIds = new RuleIds(),
): ParsedRules => parseRules(rawRules, versions, ids);

/** True unless the rule sets its own accuracy. A concurrency limit is always exact, and accepts none of these fields. */
export const hasDefaultAccuracy = ({ threshold, grace, strict, excess_max, algorithm }: RawRule): boolean =>
  (threshold ?? grace ?? strict ?? excess_max) === undefined && !isConcurrencyLimit(algorithm);

function applyDefaults(name: string, rule: RawRule): RawRule {
  const { match = false, limits } = rule;
  return {
    ...rule,
    name,
    match: coverHead(match),
    ...(isTable(limits) && {
      limits: { [PLAN_SELECTOR_FIELD]: "code", ...omitUndefined(limits) },
    }),
    ...(hasDefaultAccuracy(rule) && (hasSmallLimit(rule) || isLongQuota(rule)) && { threshold: 1 }),
  };
}

/**
 * Such a window outlasts most isolates. With a local allowance, a client whose few requests always reach new isolates would never
 * be counted.
 */
const isLongQuota = ({ window }: RawRule): boolean =>
  window !== "hour" && CALENDAR_UNITS.some((unit) => unit === window);

/** The threshold applies to all plans of a rule, so one small plan makes the whole rule exact. */
function hasSmallLimit({ limit, burst, limits }: RawRule): boolean {
  const plans = isTable(limits) ? limits : {};
  const patterns = plans[PLAN_PATTERNS_FIELD];
  return [limit, burst, ...Object.values(plans), ...Object.values(isTable(patterns) ? patterns : {})].some(
    (value) => typeof value === "number" && value >= 1 && value <= EXACT_LIMIT_MAX,
  );
}

function coverHead(conditions: unknown): unknown {
  if (!isTable(conditions)) return conditions;
  const { methods, not } = conditions;
  const lacksHead = Array.isArray(methods) && methods.includes("GET") && !methods.includes("HEAD");
  return {
    ...conditions,
    ...(lacksHead && { methods: [...methods, "HEAD"] }),
    ...(not !== undefined && { not: coverHead(not) }),
  };
}

const omitUndefined = (fields: RawRule): RawRule =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));

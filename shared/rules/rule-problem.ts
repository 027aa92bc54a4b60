/**
 * Validation errors in configured rules. Each states its location, the value that was found and the values
 * that are expected.
 */

import {
  ALGORITHMS,
  CALENDAR_ALGORITHM,
  isConcurrencyLimit,
  STRICTEST_ALGORITHM,
  toOwnerAlgorithm,
} from "../algorithms/table.ts";
import { quote } from "../quote.ts";
import { type DurationMs, formatDuration } from "../time.ts";
import * as v from "../validator/index.ts";
import { getCapacity } from "./capacity.ts";
import type { FieldTable } from "./field.ts";
import { formatMismatch, UNKNOWN_FIELD } from "./mismatch.ts";
import { findPatternError } from "./path-pattern.ts";
import { DEBT_FACTOR_MAX } from "./response-cost.ts";
import { EXPECTED_VALUES, type Field, RULE_FIELDS, type RuleConfig, ruleSchema } from "./rule-fields.ts";
import {
  EXCESS_DEFAULT,
  isTable,
  LIMIT_MAX,
  LIMIT_TIMES_WINDOW_MAX,
  PLAN_PATTERNS_FIELD,
  REFILL_MAX,
} from "./rule-schema.ts";
import { getAutoThresholdAndGrace, getDefaultThreshold, MIN_ISOLATE_ESTIMATE } from "./threshold.ts";
import { formatValuePattern, isPattern } from "./value-pattern.ts";

/** The number of isolates that `strict = true` stands for. This number is part of the rule's version. */
export const STRICT_SOURCES = 8;

/** Object keys and array indexes, outermost first. */
export type ProblemPath = readonly (string | number)[];

/** A problem in a rule. All its texts are short and safe to print. */
export interface RuleProblem {
  /**
   * The rule's name. It is `#3` (counted from 1) if the rule has no valid name, and `RULES` for a problem
   * with the whole list.
   */
  readonly rule: string;
  /** The dotted path, such as `match.path`; empty for a problem with the whole rule. */
  readonly field: string;
  readonly found: string;
  /** Describes the valid values. Sentences of advice may follow. */
  readonly allowed: string;
  /**
   * The path within the list of rules: the rule's index, then the field names as configured. It is empty for
   * the whole list.
   */
  readonly at: ProblemPath;
}

export const createProblem = (
  rule: string,
  field: string,
  found: string,
  allowed: string,
  at: ProblemPath = [],
): RuleProblem => ({ rule, field, found, allowed, at });

/**
 * Returns the dotted path of a field, without array indexes. Long or unusual names, such as custom header
 * names, are shortened and quoted.
 */
export const formatFieldPath = (at: ProblemPath): string =>
  at
    .filter((key) => typeof key === "string")
    .map((key) => (/^[\w-]{1,64}$/.test(key) ? key : quote(key)))
    .join(".");

/** Formats a problem as one line with the rule, the field, the value found and the values expected. */
export function formatProblem({ rule, field, found, allowed }: Omit<RuleProblem, "at">): string {
  const subject = rule === "RULES" || rule.startsWith("#") ? rule : `"${rule}"`;
  const location = rule === "RULES" ? subject : `rule ${subject}`;
  return `${location}${field === "" ? "" : `, ${field}`}: ${formatMismatch(allowed, found)}`;
}

const isField = (name: string): name is Field => Object.hasOwn(EXPECTED_VALUES, name);

/** Describes the valid values of a field. For an unknown field, describes the table that contains it. */
export function describeExpected(field: string): string {
  if (isField(field)) return EXPECTED_VALUES[field];
  if (field.startsWith("limits.")) return EXPECTED_VALUES.limit;
  const baseField = field.startsWith("match.not.") ? `match.${field.slice("match.not.".length)}` : field;
  if (isField(baseField)) return EXPECTED_VALUES[baseField];
  const dot = baseField.lastIndexOf(".");
  return dot < 0 ? "a field of a rule" : describeExpected(baseField.slice(0, dot));
}

/** Formats an invalid value. For a path pattern, also states what is wrong with it. */
export function describeFound(field: string, value: unknown): string {
  const isPath = field === "match.path" || field === "match.not.path";
  const problem = isPath && typeof value === "string" ? findPatternError(value) : undefined;
  return problem === undefined ? quote(value) : `${quote(value)}, ${problem}`;
}

/** The error for an unknown field of a rule lists these fields after `count`. */
const LISTED_AFTER_COUNT = ["missing", "limits", "allow", "deny", "candidate", "action"];

const RULE_FIELD_NAMES = Object.keys(RULE_FIELDS)
  .filter((name) => !LISTED_AFTER_COUNT.includes(name))
  .flatMap((name) => (name === "count" ? [name, ...LISTED_AFTER_COUNT] : name));

/** Finds unknown fields in the rule and its nested tables. The problems' paths are relative to the rule. */
export function findUnknownFields(raw: Record<string, unknown>, label: string): RuleProblem[] {
  const problems: RuleProblem[] = [];
  const visit = (table: unknown, path: string[], fields: FieldTable, known = Object.keys(fields)): void => {
    if (!isTable(table)) return;
    for (const name of Object.keys(table)) {
      if (known.includes(name)) continue;
      const field = [...path, /^[\w-]{1,40}$/.test(name) ? name : quote(name)].join(".");
      problems.push(
        createProblem(label, field, UNKNOWN_FIELD, `one of ${known.join(", ")}`, [...path, name]),
      );
    }
    for (const [name, { fields: nested, allowsOtherNames }] of Object.entries(fields))
      if (nested !== undefined && !allowsOtherNames) visit(table[name], [...path, name], nested);
  };
  visit(raw, [], RULE_FIELDS, RULE_FIELD_NAMES);
  return problems;
}

/** The parsed value; `undefined` if it is missing or invalid. */
function tryParse<S extends v.Schema>(schema: S, raw: unknown): v.InferOutput<S> | undefined {
  const parsed = v.safeParse(schema, raw);
  return parsed.success ? parsed.output : undefined;
}

/**
 * Returns `undefined` for a calendar window, whose length is never multiplied with the limit and so does not
 * restrict it.
 */
const getWindowLength = (window: RuleConfig["window"] | undefined): DurationMs | undefined =>
  typeof window === "number" ? window : undefined;

/**
 * Finds conflicts between fields. Only fields that are valid on their own are compared. The problems' paths
 * are relative to the rule.
 */
export function findFieldConflicts(raw: Record<string, unknown>, label: string): RuleProblem[] {
  const { entries } = ruleSchema;
  const configuredLimit = tryParse(entries.limit, raw.limit);
  // A limit of 0 is a temporary way to allow no requests. The rule's other fields should stay valid
  // meanwhile.
  const limit = configuredLimit === 0 ? LIMIT_MAX : configuredLimit;
  const burst = tryParse(entries.burst, raw.burst);
  const window = getWindowLength(tryParse(entries.window, raw.window));
  const isOnCalendar = typeof tryParse(entries.window, raw.window) === "string";
  const configuredAlgorithm = isOnCalendar ? CALENDAR_ALGORITHM : tryParse(entries.algorithm, raw.algorithm);
  const algorithm = toOwnerAlgorithm(configuredAlgorithm);
  const definition = algorithm && ALGORITHMS[algorithm];
  const configuredThreshold = tryParse(entries.threshold, raw.threshold);
  const excessMax = tryParse(entries.excess_max, raw.excess_max);
  const cost = tryParse(entries.cost, raw.cost);
  const problems: RuleProblem[] = [];
  const report = (at: ProblemPath, found: number | string, allowed: string) =>
    problems.push(createProblem(label, formatFieldPath(at), quote(found), allowed, at));

  const isWindowed = definition?.hasBurst === false;
  if (burst !== undefined && isWindowed) {
    report(["burst"], burst, 'no value. Only the algorithm "token-bucket" has a burst');
  }
  const plans = tryParse(entries.limits, raw.limits)?.plans ?? {};
  const candidate = tryParse(entries.candidate, raw.candidate);
  for (const [at, size, windowMs] of [
    [["limit"], configuredLimit, window] as const,
    [["burst"], isWindowed ? undefined : burst, window] as const,
    [["candidate", "limit"], candidate?.limit, getWindowLength(candidate?.window)] as const,
    ...Object.entries(plans).map(([plan, planLimit]) => {
      const at = isPattern(plan)
        ? ["limits", PLAN_PATTERNS_FIELD, formatValuePattern(plan)]
        : ["limits", plan];
      return [at, planLimit, window] as const;
    }),
  ]) {
    if (typeof size !== "number" || windowMs === undefined || !definition?.refillsEvenly) continue;
    const max = Math.floor(LIMIT_TIMES_WINDOW_MAX / windowMs);
    if (size > max)
      report(
        at,
        size,
        `an integer from 1 to ${max} for a token bucket with a window of ${formatDuration(windowMs)}`,
      );
  }
  // `over = "wait"` excludes these fields. A queued request is charged when it is let through, not by its
  // response, and waiting is not a violation that could start a ban.
  const isCostFromResponse = typeof cost === "object" && !cost.by.startsWith("header:");
  if (
    raw.over === "wait" &&
    (raw.block_for || raw.count || isCostFromResponse || isConcurrencyLimit(configuredAlgorithm))
  )
    report(
      ["over"],
      "wait",
      '"deny". Requests cannot wait under a rule with block_for, count, a cost from the response or the algorithm "concurrent"',
    );
  const isThresholdValid = raw.threshold === undefined || configuredThreshold !== undefined;
  if (excessMax !== undefined && configuredThreshold !== "auto" && isThresholdValid)
    report(["excess_max"], excessMax, 'no value. This field requires the threshold "auto"');
  if (limit === undefined) return problems;
  const thresholdInputs = {
    algorithm: algorithm ?? STRICTEST_ALGORITHM,
    limit,
    excessMax: excessMax ?? EXCESS_DEFAULT,
  };
  const threshold =
    configuredThreshold === "auto"
      ? getAutoThresholdAndGrace(thresholdInputs, Math.min(limit, burst ?? limit), 0).threshold
      : configuredThreshold;
  const volume = isWindowed || burst === undefined || window === undefined ? 0 : burst * window;
  if (
    volume > limit * REFILL_MAX &&
    volume <= LIMIT_TIMES_WINDOW_MAX &&
    burst !== undefined &&
    window !== undefined
  ) {
    const max = Math.floor((limit * REFILL_MAX) / window);
    const reason = `At ${limit} per ${formatDuration(window)}, a larger bucket would take more than ${formatDuration(REFILL_MAX)} to refill`;
    report(["burst"], burst, `an integer from 1 to ${max}. ${reason}`);
  }
  if (threshold !== undefined && threshold > limit) {
    report(["threshold"], threshold, `an integer from 1 to the limit (${limit})`);
  }
  const lease = tryParse(entries.lease, raw.lease);
  if (lease !== undefined && lease !== 0 && lease !== "auto" && definition?.allowsLeases === false) {
    report(
      ["lease"],
      lease,
      '0 or "auto". A token bucket has no leases, because they would add to its burst',
    );
  }
  const grace = tryParse(entries.grace, raw.grace);
  const effectiveLimit = Math.min(limit, isWindowed ? limit : (burst ?? limit));
  const graceHeadroom = effectiveLimit - (threshold ?? getDefaultThreshold(effectiveLimit)) + 1;
  const [maxGrace, maxGraceLabel] =
    configuredThreshold === "auto"
      ? [(threshold ?? 1) - 1, `the share of excess_max for each of ${MIN_ISOLATE_ESTIMATE} isolates`]
      : [Math.max(0, graceHeadroom), "limit - threshold + 1"];
  if (typeof grace === "number" && grace > maxGrace)
    report(["grace"], grace, `an integer from 0 to ${maxGrace} (${maxGraceLabel})`);
  const strict = tryParse(entries.strict, raw.strict) ?? false;
  const sources = strict === true ? STRICT_SOURCES : Number(strict);
  if (sources > 0 && definition?.refillsEvenly)
    report(["strict"], sources, "no value. For an exact token bucket, set threshold to 1");
  else if (sources > 0 && configuredThreshold === "auto")
    report(
      ["strict"],
      sources,
      'no value. It conflicts with the threshold "auto". For an exact limit, set threshold to 1',
    );
  // The largest cost is unknown if the algorithm or the burst is wrong.
  const isBurstInvalid = raw.burst !== undefined && burst === undefined;
  if (cost === undefined || algorithm === undefined || (!isWindowed && isBurstInvalid)) return problems;
  const maxCost = getCapacity({ algorithm, limit, ...(burst !== undefined && { burst }) });
  const [at, highest] = typeof cost === "number" ? [["cost"], cost] : [["cost", "max"], cost.max];
  if (typeof cost !== "number") {
    const { by, max, hold } = cost;
    const isFromResponse = !by.startsWith("header:");
    if (hold !== undefined && (!isFromResponse || hold > max))
      report(
        ["cost", "hold"],
        hold,
        isFromResponse
          ? `an integer from 1 to cost.max (${max})`
          : "no value. This field requires a cost from the response",
      );
    if (isFromResponse && !isWindowed)
      report(["cost", "by"], by, '"header:NAME". A token bucket cannot take its cost from the response');
  }
  if (isCostFromResponse) {
    const max = DEBT_FACTOR_MAX * limit;
    if (highest > max)
      report(at, highest, `an integer from 1 to ${max} (${DEBT_FACTOR_MAX} times the limit)`);
    const { hold = 1 } = cost;
    if (hold > limit && hold <= highest)
      report(["cost", "hold"], hold, `an integer from 1 to the limit (${limit})`);
  } else if (highest > maxCost)
    report(at, highest, `an integer from 1 to the ${getCapacityLabel(isWindowed, burst)} (${maxCost})`);
  return problems;
}

const getCapacityLabel = (isWindowed: boolean, burst: number | undefined): string =>
  isWindowed || burst === undefined ? "limit" : "burst";

/**
 * Finds fields of a rule that are valid on their own, but not together.
 *
 * Each check runs only if the rule sets the field that it is listed under. Most rules set few fields, so a new isolate
 * does not even compile the other checks.
 */

import { safeParse } from "valibot";
import type { AlgorithmDefinition } from "../../algorithms/definition.ts";
import {
  ALGORITHMS,
  type Algorithm,
  CALENDAR_ALGORITHM,
  isConcurrencyLimit,
  STRICTEST_ALGORITHM,
  toOwnerAlgorithm,
} from "../../algorithms/table.ts";
import { quote } from "../../quote.ts";
import { formatDuration } from "../../time.ts";
import { isUnlimited } from "../../unlimited.ts";
import { getCapacity } from "../bounds/capacity.ts";
import { getAutoThresholdAndGrace, getDefaultThreshold, MIN_ISOLATE_ESTIMATE } from "../bounds/threshold.ts";
import { DEBT_FACTOR_MAX } from "../costs/response-cost.ts";
import { formatValuePattern, isPattern } from "../matching/value-pattern.ts";
import { RULE_FIELDS, type RuleConfig } from "./rule-fields.ts";
import { createProblem, formatFieldPath, type ProblemPath, type RuleProblem } from "./rule-problem.ts";
import {
  EXCESS_DEFAULT,
  LIMIT_MAX,
  LIMIT_TIMES_WINDOW_MAX,
  PLAN_PATTERNS_FIELD,
  REFILL_MAX,
} from "./rule-schema.ts";

/** What the checks know about a rule. Each value is `undefined` if its field is invalid. */
interface Subject {
  readonly raw: Readonly<Record<string, unknown>>;
  readonly get: <Name extends keyof RuleConfig>(name: Name) => RuleConfig[Name] | undefined;
  readonly report: (at: ProblemPath, found: unknown, allowed: string) => void;
  readonly limit: number | undefined;
  readonly burst: number | undefined;
  readonly window: RuleConfig["window"] | undefined;
  readonly algorithm: Algorithm | undefined;
  readonly definition: AlgorithmDefinition | undefined;
  /** True if the algorithm is known, and has no burst. */
  readonly isWindowed: boolean;
}

const isFromResponse = (cost: RuleConfig["cost"] | undefined): boolean =>
  typeof cost === "object" && !cost.by.startsWith("header:");

/** Returns the configured threshold, or the value that an automatic threshold starts with. */
function getThreshold(
  { get, algorithm = STRICTEST_ALGORITHM, burst }: Subject,
  limit: number,
): number | undefined {
  const threshold = get("threshold");
  if (threshold !== "auto") {
    return threshold;
  }
  const inputs = { algorithm, limit, excessMax: get("excess_max") ?? EXCESS_DEFAULT };
  return getAutoThresholdAndGrace(inputs, Math.min(limit, burst ?? limit), 0).threshold;
}

function checkBurst({ report, burst, isWindowed }: Subject): void {
  if (burst !== undefined && isWindowed) {
    report(["burst"], burst, 'no value. Only the algorithm "token-bucket" has a burst');
  }
}

/** A token bucket counts in units of cost × window, which must stay exact. */
function checkBucketSizes({ get, report, burst, window, definition }: Subject): void {
  if (!definition?.refillsEvenly) {
    return;
  }
  const checkSize = (at: ProblemPath, size: number | undefined, length: Subject["window"]): void => {
    if (size === undefined || typeof length !== "number") {
      return;
    }
    const max = Math.floor(LIMIT_TIMES_WINDOW_MAX / length);
    if (size > max && !isUnlimited(size)) {
      report(
        at,
        size,
        `an integer from 1 to ${max} for a token bucket with a window of ${formatDuration(length)}`,
      );
    }
  };
  const candidate = get("candidate");
  checkSize(["limit"], get("limit"), window);
  checkSize(["burst"], burst, window);
  checkSize(["candidate", "limit"], candidate?.limit, candidate?.window);
  for (const [plan, size] of Object.entries(get("limits")?.plans ?? {})) {
    checkSize(
      ["limits", ...(isPattern(plan) ? [PLAN_PATTERNS_FIELD, formatValuePattern(plan)] : [plan])],
      typeof size === "number" ? size : undefined,
      window,
    );
  }
}

/**
 * A queued request is charged when it is let through, not by its response, and waiting is not a violation that could
 * start a ban.
 */
function checkQueue({ raw, get, report, window }: Subject): void {
  const isConcurrent = typeof window !== "string" && isConcurrencyLimit(raw.algorithm);
  if (raw.over === "wait" && (raw.block_for || raw.count || isFromResponse(get("cost")) || isConcurrent)) {
    report(
      ["over"],
      "wait",
      '"deny". Requests cannot wait under a rule with block_for, count, a cost from the response or the algorithm "concurrent"',
    );
  }
}

function checkExcessMax({ raw, get, report }: Subject): void {
  const excessMax = get("excess_max");
  if (excessMax !== undefined && (raw.threshold === undefined || typeof get("threshold") === "number")) {
    report(["excess_max"], excessMax, 'no value. This field requires the threshold "auto"');
  }
}

function checkRefillTime({ report, limit, burst, window, isWindowed }: Subject): void {
  if (limit === undefined || isWindowed || burst === undefined || typeof window !== "number") {
    return;
  }
  // `checkBucketSizes` reports a larger bucket.
  if (burst * window <= limit * REFILL_MAX || burst * window > LIMIT_TIMES_WINDOW_MAX) {
    return;
  }
  const max = Math.floor((limit * REFILL_MAX) / window);
  const reason = `At ${limit} per ${formatDuration(window)}, a larger bucket would take more than ${formatDuration(REFILL_MAX)} to refill`;
  report(["burst"], burst, `an integer from 1 to ${max}. ${reason}`);
}

function checkThreshold(subject: Subject): void {
  const { report, limit } = subject;
  if (limit === undefined) {
    return;
  }
  const threshold = getThreshold(subject, limit);
  if (threshold !== undefined && threshold > limit) {
    report(["threshold"], threshold, `an integer from 1 to the limit (${limit})`);
  }
}

function checkGrace(subject: Subject): void {
  const { get, report, limit, burst, isWindowed } = subject;
  const grace = get("grace");
  if (limit === undefined || typeof grace !== "number") {
    return;
  }
  const capacity = isWindowed ? limit : Math.min(limit, burst ?? limit);
  const threshold = getThreshold(subject, limit) ?? getDefaultThreshold(capacity);
  const [max, label] =
    get("threshold") === "auto"
      ? [threshold - 1, `the share of excess_max for each of ${MIN_ISOLATE_ESTIMATE} isolates`]
      : [Math.max(0, capacity - threshold + 1), "limit - threshold + 1"];
  if (grace > max) {
    report(["grace"], grace, `an integer from 0 to ${max} (${label})`);
  }
}

function checkExact({ get, report }: Subject): void {
  const [exact, threshold, grace] = [get("exact"), get("threshold"), get("grace")];
  const hasGrace = typeof grace === "number" && grace > 0;
  if (exact === true && ((threshold !== undefined && threshold !== 1) || hasGrace)) {
    report(
      ["exact"],
      exact,
      "no value, because the rule's threshold or grace lets isolates decide on their own",
    );
  }
  if (exact === false && threshold === 1 && !hasGrace) {
    report(["exact"], exact, "true or no value, because the rule's other fields make it exact");
  }
}

/** An owner does not see the requests that isolates allow on their own, so its warning would come late or never. */
function checkWarnRemaining({ raw, get, report }: Subject): void {
  if (get("threshold") !== 1 || Number(get("grace")) > 0) {
    report(
      ["warn_remaining"],
      raw.warn_remaining,
      "no value. This field requires an exact rule, without a threshold or grace",
    );
  }
}

function checkAlign({ raw, get, report, definition }: Subject): void {
  if (raw.align !== "first-request") {
    return;
  }
  if (definition?.hasFixedWindows === false) {
    report(["align"], raw.align, 'no value. This alignment requires the algorithm "fixed-window"');
    return;
  }
  for (const [field, exactValue] of [
    ["threshold", 1],
    ["grace", 0],
    ["lease", 0],
  ] as const) {
    if ((get(field) ?? exactValue) !== exactValue) {
      report(
        [field],
        raw[field],
        'no value. With align "first-request", the Durable Object decides every request',
      );
    }
  }
}

function checkCost({ raw, get, report, limit, burst, algorithm, isWindowed }: Subject): void {
  const cost = get("cost");
  if (limit === undefined || cost === undefined) {
    return;
  }
  // The largest cost is unknown if the algorithm or the burst is wrong.
  if (algorithm === undefined || (!isWindowed && raw.burst !== undefined && burst === undefined)) {
    return;
  }
  const [at, highest, hold] =
    typeof cost === "number" ? [["cost"], cost] : [["cost", "max"], cost.max, cost.hold];
  if (typeof cost === "number" || !isFromResponse(cost)) {
    if (hold !== undefined) {
      report(["cost", "hold"], hold, "no value. This field requires a cost from the response");
    }
    const capacity = getCapacity({ algorithm, limit, ...(burst !== undefined && { burst }) });
    const label = isWindowed || burst === undefined ? "limit" : "burst";
    if (highest > capacity) {
      report(at, highest, `an integer from 1 to the ${label} (${capacity})`);
    }
    return;
  }
  if (hold !== undefined && hold > highest) {
    report(["cost", "hold"], hold, `an integer from 1 to cost.max (${highest})`);
  }
  if (!isWindowed) {
    report(["cost", "by"], cost.by, '"header:NAME". A token bucket cannot take its cost from the response');
  }
  const max = DEBT_FACTOR_MAX * limit;
  if (highest > max) {
    report(at, highest, `an integer from 1 to ${max} (${DEBT_FACTOR_MAX} times the limit)`);
  }
  if (hold !== undefined && hold > limit && hold <= highest) {
    report(["cost", "hold"], hold, `an integer from 1 to the limit (${limit})`);
  }
}

/** In the order in which problems are reported. */
const CHECKS: readonly (readonly [field: keyof RuleConfig, check: (subject: Subject) => void])[] = [
  ["burst", checkBurst],
  ["algorithm", checkBucketSizes],
  ["over", checkQueue],
  ["excess_max", checkExcessMax],
  ["burst", checkRefillTime],
  ["threshold", checkThreshold],
  ["grace", checkGrace],
  ["exact", checkExact],
  ["warn_remaining", checkWarnRemaining],
  ["align", checkAlign],
  ["cost", checkCost],
];

/** The problems' paths are relative to the rule. */
export function findFieldConflicts(raw: Subject["raw"], label: string): RuleProblem[] {
  const get: Subject["get"] = (name) => {
    const parsed = safeParse(RULE_FIELDS[name], raw[name]);
    return parsed.success ? (parsed.output as RuleConfig[typeof name]) : undefined;
  };
  const problems: RuleProblem[] = [];
  const limit = get("limit");
  const window = get("window");
  const algorithm = toOwnerAlgorithm(typeof window === "string" ? CALENDAR_ALGORITHM : get("algorithm"));
  const definition = algorithm && ALGORITHMS[algorithm];
  const subject: Subject = {
    raw,
    get,
    report: (at, found, allowed) =>
      problems.push(createProblem(label, formatFieldPath(at), quote(found), allowed, at)),
    // A limit of 0 is a temporary way to allow no requests. The rule's other fields should stay valid meanwhile.
    limit: limit === 0 ? LIMIT_MAX : limit,
    burst: get("burst"),
    window,
    algorithm,
    definition,
    isWindowed: definition?.hasBurst === false,
  };
  for (const [field, check] of CHECKS) {
    if (raw[field] !== undefined) {
      check(subject);
    }
  }
  return problems;
}

/** Problems in written rules. Each says where it is, what was found and what is allowed. */
import * as v from "valibot";
import { quote } from "../quote.ts";
import { type DurationMs, formatDuration } from "../time.ts";
import { OWED_MAX } from "./answers.ts";
import { capacity } from "./capacity.ts";
import { patternProblem } from "./path-pattern.ts";
import {
  ALLOWED,
  EXCESS_DEFAULT,
  type Field,
  isTable,
  LIMIT_MAX,
  LIMIT_TIMES_WINDOW_MAX,
  PLANS_ALIKE,
  REFILL_MAX,
  ruleSchema,
  type WrittenRule,
} from "./rule-schema.ts";
import { automaticSilence, SOURCES_FLOOR, thresholdDefault } from "./threshold.ts";
import { isPattern, patternText } from "./value-pattern.ts";

/** The number of isolates that `strict = true` stands for. This number is part of the rule's version. */
export const STRICT_SOURCES = 8;

/** Table keys and list indexes, from the outside in. */
export type ProblemPath = readonly (string | number)[];

/** A problem in a rule. All its texts are short and safe to print. */
export interface RuleProblem {
  /** The rule's name, or `#3` (counted from 1) without a valid one, or `RULES` for the whole list. */
  readonly rule: string;
  /** The dotted path, such as `match.path`; empty for a problem with the whole rule. */
  readonly field: string;
  readonly found: string;
  readonly allowed: string;
  /** The place in the list of rules: the rule's index, then fields as written; empty for the whole list. */
  readonly at: ProblemPath;
}

export const bad = (
  rule: string,
  field: string,
  found: string,
  allowed: string,
  at: ProblemPath = [],
): RuleProblem => ({ rule, field, found, allowed, at });

/**
 * The dotted path of a field, without list indexes. Long or unusual names, which people may choose for
 * headers, are shortened and quoted.
 */
export const fieldOf = (at: ProblemPath): string =>
  at
    .filter((key) => typeof key === "string")
    .map((key) => (/^[\w-]{1,64}$/.test(key) ? key : quote(key)))
    .join(".");

/** `rule "login", limit: found 0; allowed is a whole number from 1`. */
export function formatProblem({ rule, field, found, allowed }: Omit<RuleProblem, "at">): string {
  const subject = rule === "RULES" || rule.startsWith("#") ? rule : `"${rule}"`;
  const place = rule === "RULES" ? subject : `rule ${subject}`;
  return `${place}${field === "" ? "" : `, ${field}`}: found ${found}; allowed is ${allowed}`;
}

const isField = (name: string): name is Field => Object.hasOwn(ALLOWED, name);

/** The allowed values of a field, in words. For an unknown field, those of the table that contains it. */
export function allowedFor(field: string): string {
  if (isField(field)) return ALLOWED[field];
  if (field.startsWith("limits.")) return ALLOWED.limit;
  const own = field.startsWith("match.not.") ? `match.${field.slice("match.not.".length)}` : field;
  if (isField(own)) return ALLOWED[own];
  const dot = own.lastIndexOf(".");
  return dot < 0 ? "what docs/rules.md says" : allowedFor(own.slice(0, dot));
}

/** Shows a wrong value. For a path, also says what is wrong with it. */
export function foundIn(field: string, value: unknown): string {
  const isPath = field === "match.path" || field === "match.not.path";
  const problem = isPath && typeof value === "string" ? patternProblem(value) : undefined;
  return problem === undefined ? quote(value) : `${quote(value)}, ${problem}`;
}

/** Unknown fields of the rule and its tables. Places are relative to the rule. */
export function unknownFields(written: Record<string, unknown>, label: string): RuleProblem[] {
  const problems: RuleProblem[] = [];
  const report = (table: unknown, prefix: string, fields = prefix) => {
    if (!isTable(table)) return;
    const known = Object.keys(ALLOWED)
      .filter((field) => field.startsWith(fields) && !field.slice(fields.length).includes("."))
      .map((field) => field.slice(fields.length))
      .filter((field) => prefix === fields || field !== "not");
    for (const name of Object.keys(table)) {
      if (known.includes(name)) continue;
      const field = /^[\w-]{1,40}$/.test(name) ? name : quote(name);
      const at = [...prefix.split(".").slice(0, -1), name];
      problems.push(bad(label, `${prefix}${field}`, "an unknown field", `one of ${known.join(", ")}`, at));
    }
  };
  report(written, "");
  report(written.match, "match.");
  if (isTable(written.match)) report(written.match.not, "match.not.", "match.");
  report(written.cost, "cost.");
  report(written.candidate, "candidate.");
  report(written.action, "action.");
  return problems;
}

/** The parsed value; `undefined` if it is missing or invalid. */
function read<S extends v.GenericSchema>(schema: S, written: unknown): v.InferOutput<S> | undefined {
  const parsed = v.safeParse(schema, written);
  return parsed.success ? parsed.output : undefined;
}

/** Calendar windows take part in no multiplication, so their length does not matter. */
const lengthOf = (window: WrittenRule["window"] | undefined): DurationMs | undefined =>
  typeof window === "number" ? window : undefined;

/**
 * Contradictions between fields. Only fields that are valid by themselves are compared. Places are relative
 * to the rule.
 */
export function sizeProblems(written: Record<string, unknown>, label: string): RuleProblem[] {
  const { entries } = ruleSchema;
  const said = read(entries.limit, written.limit);
  // A limit of 0 switches a rule off for a while. The other fields should stay valid then.
  const limit = said === 0 ? LIMIT_MAX : said;
  const burst = read(entries.burst, written.burst);
  const window = lengthOf(read(entries.window, written.window));
  const isOnCalendar = typeof read(entries.window, written.window) === "string";
  const named = isOnCalendar ? "fixed-window" : read(entries.algorithm, written.algorithm);
  const algorithm = named === "concurrent" ? "sliding-window" : named;
  const saidThreshold = read(entries.threshold, written.threshold);
  const excessMax = read(entries.excess_max, written.excess_max);
  const cost = read(entries.cost, written.cost);
  const problems: RuleProblem[] = [];
  const report = (at: ProblemPath, found: number | string, allowed: string) =>
    problems.push(bad(label, fieldOf(at), quote(found), allowed, at));

  const isWindowed = algorithm !== undefined && algorithm !== "token-bucket";
  if (burst !== undefined && isWindowed) {
    report(["burst"], burst, `nothing with algorithm = "${algorithm}", for only a token-bucket has a burst`);
  }
  const plans = read(entries.limits, written.limits)?.plans ?? {};
  const candidate = read(entries.candidate, written.candidate);
  for (const [at, size, span] of [
    [["limit"], said, window] as const,
    [["burst"], isWindowed ? undefined : burst, window] as const,
    [["candidate", "limit"], candidate?.limit, lengthOf(candidate?.window)] as const,
    ...Object.entries(plans).map(([plan, own]) => {
      const at = isPattern(plan) ? ["limits", PLANS_ALIKE, patternText(plan)] : ["limits", plan];
      return [at, own, window] as const;
    }),
  ]) {
    if (typeof size !== "number" || span === undefined || size * span <= LIMIT_TIMES_WINDOW_MAX) continue;
    const most = Math.floor(LIMIT_TIMES_WINDOW_MAX / span);
    report(at, size, `a whole number from 1 to ${most} with a window of ${formatDuration(span)}`);
  }
  // A turn is charged as its request is let in, and a request that waits is no offence.
  const isSaidLater = typeof cost === "object" && !cost.by.startsWith("header:");
  if (
    written.over === "wait" &&
    (written.block_for || written.count || isSaidLater || named === "concurrent")
  )
    report(
      ["over"],
      "wait",
      '"deny" with block_for, count, a cost that the answer says, or algorithm = "concurrent"',
    );
  const thresholdIsGood = written.threshold === undefined || saidThreshold !== undefined;
  if (excessMax !== undefined && saidThreshold !== "auto" && thresholdIsGood)
    report(["excess_max"], excessMax, 'nothing without threshold = "auto", the one that keeps to it');
  if (limit === undefined) return problems;
  // If the algorithm is unknown, use that of a token bucket.
  const allowance = { algorithm: algorithm ?? "token-bucket", limit, excessMax: excessMax ?? EXCESS_DEFAULT };
  const threshold =
    saidThreshold === "auto"
      ? automaticSilence(allowance, Math.min(limit, burst ?? limit), 0).threshold
      : saidThreshold;
  const volume = isWindowed || burst === undefined || window === undefined ? 0 : burst * window;
  if (
    volume > limit * REFILL_MAX &&
    volume <= LIMIT_TIMES_WINDOW_MAX &&
    burst !== undefined &&
    window !== undefined
  ) {
    const most = Math.floor((limit * REFILL_MAX) / window);
    const why = `what ${limit} in ${formatDuration(window)} fill within ${formatDuration(REFILL_MAX)}`;
    report(["burst"], burst, `a whole number from 1 to ${most}, ${why}`);
  }
  if (threshold !== undefined && threshold > limit) {
    report(["threshold"], threshold, `a whole number from 1 to the limit, ${limit}`);
  }
  const lease = read(entries.lease, written.lease);
  if (lease !== undefined && lease !== 0 && lease !== "auto" && algorithm === "token-bucket") {
    const why = 'with algorithm = "token-bucket": what it lends and gets back would come on top of its burst';
    report(["lease"], lease, `0 or "auto", which is 0, ${why}`);
  }
  const grace = read(entries.grace, written.grace);
  const most = Math.min(limit, isWindowed ? limit : (burst ?? limit));
  const left = most - (threshold ?? thresholdDefault(most)) + 1;
  const [graceMost, what] =
    saidThreshold === "auto"
      ? [(threshold ?? 1) - 1, `what excess_max leaves each of ${SOURCES_FLOOR} isolates`]
      : [Math.max(0, left), "limit - threshold + 1"];
  if (typeof grace === "number" && grace > graceMost)
    report(["grace"], grace, `a whole number from 0 to ${what}, ${graceMost}`);
  const strict = read(entries.strict, written.strict) ?? false;
  const sources = strict === true ? STRICT_SOURCES : Number(strict);
  if (sources > 0 && algorithm === "token-bucket")
    report(["strict"], sources, 'nothing with algorithm = "token-bucket": write threshold = 1');
  else if (sources > 0 && saidThreshold === "auto")
    report(["strict"], sources, 'nothing with threshold = "auto": write threshold = 1 instead of both');
  // The largest cost is unknown if the algorithm or the burst is wrong.
  const burstIsBad = written.burst !== undefined && burst === undefined;
  if (cost === undefined || algorithm === undefined || (!isWindowed && burstIsBad)) return problems;
  const costMost = capacity({ algorithm, limit, ...(burst !== undefined && { burst }) });
  const [at, highest] = typeof cost === "number" ? [["cost"], cost] : [["cost", "max"], cost.max];
  if (typeof cost !== "number") {
    const { by, max, hold } = cost;
    const isAfter = !by.startsWith("header:");
    if (hold !== undefined && (!isAfter || hold > max))
      report(
        ["cost", "hold"],
        hold,
        isAfter
          ? `a whole number from 1 to max, ${max}`
          : "nothing with a header of the request, which says the cost at once",
      );
    if (isAfter && !isWindowed)
      report(["cost", "by"], by, `"header:NAME" with algorithm = "token-bucket", which forgives large debts`);
  }
  if (isSaidLater) {
    const most = OWED_MAX * limit;
    if (highest > most) report(at, highest, `a whole number from 1 to ${most}, ${OWED_MAX} times the limit`);
    const { hold = 1 } = cost;
    if (hold > limit && hold <= highest)
      report(["cost", "hold"], hold, `a whole number from 1 to the limit, ${limit}`);
  } else if (highest > costMost)
    report(at, highest, `a whole number from 1 to the ${mostWords(isWindowed, burst)}, ${costMost}`);
  return problems;
}

const mostWords = (isWindowed: boolean, burst: number | undefined): string =>
  isWindowed || burst === undefined ? "limit" : "burst";

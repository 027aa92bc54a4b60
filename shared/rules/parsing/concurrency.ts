/**
 * Concurrency limits (`algorithm = "concurrent"`). Such a rule is rewritten to a rule whose window is
 * `hold_max`, the longest time that a request may hold its slot. Every request goes to the owner, and nothing
 * is charged when a request ends.
 */
import { isConcurrencyLimit } from "../../algorithms/table.ts";
import { quote } from "../../quote.ts";
import { createProblem, type ProblemPath, type RuleProblem } from "./rule-problem.ts";

/** Fields about windows or charging, which do not apply to a concurrency limit. */
export const UNSUPPORTED_FIELDS: readonly string[] = [
  ...["window", "threshold", "excess_max", "lease", "grace", "burst", "block_for"],
  ...["align", "spread", "candidate", "count", "cost", "warn_at", "warn_remaining"],
];

export interface RewrittenRule {
  readonly raw: Readonly<Record<string, unknown>>;
  readonly problems: readonly RuleProblem[];
  /** Maps the path of a problem in the rewritten rule (`raw`) back to the field that the user wrote. */
  readonly toOriginalPath: (path: ProblemPath) => ProblemPath;
}

/** Rewrites the rule to the form that `ruleSchema` reads. */
export function rewriteConcurrentRule(raw: Readonly<Record<string, unknown>>, label: string): RewrittenRule {
  const { hold_max: holdMax, ...rest } = raw;
  if (!isConcurrencyLimit(raw.algorithm)) {
    const hasHoldMax = holdMax !== undefined;
    const expected = 'no value. This field requires the algorithm "concurrent"';
    return {
      raw: rest,
      problems: hasHoldMax ? [createProblem(label, "hold_max", quote(holdMax), expected, ["hold_max"])] : [],
      toOriginalPath: (path) => path,
    };
  }
  const unsupported = UNSUPPORTED_FIELDS.filter((name) => raw[name] !== undefined);
  const supported = Object.fromEntries(Object.entries(rest).filter(([name]) => !unsupported.includes(name)));
  const expected =
    'no value. This field does not apply to the algorithm "concurrent", which counts requests in progress for up to hold_max';
  return {
    raw: { ...supported, window: holdMax, threshold: 1, grace: 0, lease: 0 },
    problems: unsupported.map((name) => createProblem(label, name, quote(raw[name]), expected, [name])),
    toOriginalPath: (path) => (path[0] === "window" ? ["hold_max", ...path.slice(1)] : path),
  };
}

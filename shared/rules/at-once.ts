/**
 * Rules about concurrent requests (`algorithm = "concurrent"`). They become rules with a window as long as a
 * request may hold its place. Every request asks the owner, and none is charged at the end.
 */
import { quote } from "../quote.ts";
import { bad, type ProblemPath, type RuleProblem } from "./rule-problem.ts";

const CONCURRENT = "concurrent";

/** Fields about windows or charging, which do not apply here. */
const MEANINGLESS: readonly string[] = [
  ...["window", "threshold", "excess_max", "lease", "grace", "burst", "block_for"],
  ...["align", "strict", "spread", "candidate", "count", "cost", "warn_at"],
];

export interface Reread {
  readonly written: Readonly<Record<string, unknown>>;
  readonly problems: readonly RuleProblem[];
  /** Maps the place of a problem back to the fields as written. */
  readonly placeOf: (at: ProblemPath) => ProblemPath;
}

/** Rewrites the rule to the form that `ruleSchema` reads. */
export function asWindowed(written: Readonly<Record<string, unknown>>, label: string): Reread {
  const { hold_max: holdMax, ...rest } = written;
  if (written.algorithm !== CONCURRENT) {
    const isWrong = holdMax !== undefined;
    const allowed = 'nothing without algorithm = "concurrent"';
    return {
      written: rest,
      problems: isWrong ? [bad(label, "hold_max", quote(holdMax), allowed, ["hold_max"])] : [],
      placeOf: (at) => at,
    };
  }
  const wrong = MEANINGLESS.filter((name) => written[name] !== undefined);
  const kept = Object.fromEntries(Object.entries(rest).filter(([name]) => !wrong.includes(name)));
  const allowed =
    'nothing with algorithm = "concurrent": it charges nothing, and has hold_max in place of a window';
  return {
    written: { ...kept, window: holdMax, threshold: 1, grace: 0, lease: 0 },
    problems: wrong.map((name) => bad(label, name, quote(written[name]), allowed, [name])),
    placeOf: (at) => (at[0] === "window" ? ["hold_max", ...at.slice(1)] : at),
  };
}

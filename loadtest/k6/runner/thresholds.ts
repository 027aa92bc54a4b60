/** Evaluates a script's `thresholds`. */
import { RunnerError } from "./error.ts";
import type { Registry, Series } from "./metrics.ts";

const OPERATORS = {
  "<=": (a: number, b: number) => a <= b,
  ">=": (a: number, b: number) => a >= b,
  "==": (a: number, b: number) => a === b,
  "<": (a: number, b: number) => a < b,
  ">": (a: number, b: number) => a > b,
} as const;

export interface Condition {
  readonly aggregate: string;
  readonly operator: keyof typeof OPERATORS;
  readonly value: number;
}

/** Parses a threshold such as `p(95)<1000`. Throws a `RunnerError` if it is invalid. */
function parseCondition(text: string): Condition {
  const found = /^\s*([a-z]+(?:\([\d.]+\))?)\s*(<=|>=|==|<|>)\s*(-?\d+(?:\.\d+)?)\s*$/.exec(text);
  const [, aggregate = "", operator = "", value = ""] = found ?? [];
  if (isOperator(operator)) {
    return { aggregate, operator, value: Number(value) };
  }
  throw new RunnerError(`the built-in runner cannot read the threshold ${JSON.stringify(text)}`);
}

const isOperator = (text: string): text is Condition["operator"] => Object.hasOwn(OPERATORS, text);

export interface Threshold {
  /** A metric, possibly with tags. */
  readonly metric: string;
  readonly text: string;
  readonly condition: Condition;
  readonly series: Series;
}

/** Parses the thresholds, and registers the series that they need. Call it before the first sample. */
export function readThresholds(
  given: Readonly<Record<string, readonly string[]>>,
  registry: Registry,
): readonly Threshold[] {
  return Object.entries(given).flatMap(([metric, texts]) => {
    const series = registry.watch(metric);
    return texts.map((text) => {
      const condition = parseCondition(text);
      // Report an unsupported aggregate now, instead of after the run.
      series.aggregate(condition.aggregate, 1);
      return { metric, text, condition, series };
    });
  });
}

export interface ThresholdResult extends Threshold {
  readonly found: number;
  readonly passed: boolean;
}

/** Evaluates a threshold after a run of `seconds`. */
export function evaluate(threshold: Threshold, seconds: number): ThresholdResult {
  const { aggregate, operator, value } = threshold.condition;
  const found = threshold.series.aggregate(aggregate, seconds);
  return { ...threshold, found, passed: OPERATORS[operator](found, value) };
}

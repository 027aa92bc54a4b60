/** `pipe`, and the validations and transformations that it applies to the output of a schema. */
import { hasWrongType, type InferOutput, type Issue, type Schema, type Step } from "./parse.ts";

export interface PipeSchema<Output> extends Schema<Output> {
  readonly pipe: readonly Step<never, unknown>[];
}

/**
 * Passes a value through the steps. After an issue, only validations still run, so that a list reports both an
 * invalid item and its length. To make the result optional, wrap the whole pipe in `optional`.
 */
export function pipe<S extends Schema, A>(schema: S, a: Step<InferOutput<S>, A>): PipeSchema<A>;
export function pipe<S extends Schema, A, B>(
  schema: S,
  a: Step<InferOutput<S>, A>,
  b: Step<A, B>,
): PipeSchema<B>;
export function pipe<S extends Schema, A, B, C>(
  schema: S,
  a: Step<InferOutput<S>, A>,
  b: Step<A, B>,
  c: Step<B, C>,
): PipeSchema<C>;
export function pipe<S extends Schema, A, B, C, D>(
  schema: S,
  a: Step<InferOutput<S>, A>,
  b: Step<A, B>,
  c: Step<B, C>,
  d: Step<C, D>,
): PipeSchema<D>;
export function pipe<S extends Schema, A, B, C, D, E>(
  schema: S,
  a: Step<InferOutput<S>, A>,
  b: Step<A, B>,
  c: Step<B, C>,
  d: Step<C, D>,
  e: Step<D, E>,
): PipeSchema<E>;
/** @__NO_SIDE_EFFECTS__ */
export function pipe(...steps: [Schema, ...Step<never, unknown>[]]): PipeSchema<unknown> {
  return {
    kind: "schema",
    type: "pipe",
    pipe: steps,
    run(input, issues) {
      const start = issues.length;
      let value = input;
      for (const step of steps) {
        if (step.kind === "metadata") continue;
        if (issues.length > start && (step.kind !== "validation" || issues.slice(start).some(hasWrongType))) {
          (issues[start] as Issue).hasWrongType = true;
          break;
        }
        value = step.run(value as never, issues);
      }
      return value;
    },
  };
}

/** @param requirement the bound or the pattern, for the generators */
const createValidation = <Value>(
  type: string,
  accepts: (value: Value) => boolean,
  requirement?: unknown,
): Step<Value, Value> & { readonly requirement: unknown } => ({
  kind: "validation",
  type,
  requirement,
  run(value, issues) {
    if (!accepts(value)) issues.push({ path: [], hasWrongType: false });
    return value;
  },
});

/** @__NO_SIDE_EFFECTS__ */
export const check = <Value>(accepts: (value: Value) => boolean): Step<Value, Value> =>
  createValidation("check", accepts);

/** @__NO_SIDE_EFFECTS__ */
export const safeInteger = (): Step<number, number> =>
  createValidation<number>("safe_integer", Number.isSafeInteger);

/** @__NO_SIDE_EFFECTS__ */
export const finite = (): Step<number, number> => createValidation<number>("finite", Number.isFinite);

/** @__NO_SIDE_EFFECTS__ */
export const minValue = <Value extends number>(min: number): Step<Value, Value> =>
  createValidation("min_value", (value) => value >= min, min);

/** @__NO_SIDE_EFFECTS__ */
export const gtValue = <Value extends number>(bound: number): Step<Value, Value> =>
  createValidation("gt_value", (value) => value > bound, bound);

/** @__NO_SIDE_EFFECTS__ */
export const maxValue = <Value extends number>(max: number): Step<Value, Value> =>
  createValidation("max_value", (value) => value <= max, max);

/** @__NO_SIDE_EFFECTS__ */
export const minLength = <Value extends ArrayLike<unknown>>(min: number): Step<Value, Value> =>
  createValidation("min_length", (value) => value.length >= min, min);

/** @__NO_SIDE_EFFECTS__ */
export const maxLength = <Value extends ArrayLike<unknown>>(max: number): Step<Value, Value> =>
  createValidation("max_length", (value) => value.length <= max, max);

/** @__NO_SIDE_EFFECTS__ */
export const length = <Value extends ArrayLike<unknown>>(expected: number): Step<Value, Value> =>
  createValidation("length", (value) => value.length === expected, expected);

/** @__NO_SIDE_EFFECTS__ */
export const regex = (pattern: RegExp): Step<string, string> =>
  createValidation("regex", (value) => pattern.test(value), pattern);

/**
 * @param run may call `reject` with `issues`
 * @__NO_SIDE_EFFECTS__
 */
export const transformOrReject = <Input, Output>(
  run: (value: Input, issues: Issue[]) => Output,
): Step<Input, Output> => ({ kind: "transformation", type: "transform", run });

/** @__NO_SIDE_EFFECTS__ */
export const transform = <Input, Output>(convert: (value: Input) => Output): Step<Input, Output> =>
  transformOrReject((value) => convert(value));

/**
 * Data for the generators. It has no effect on validation.
 * @__NO_SIDE_EFFECTS__
 */
export const metadata = <Value>(data: object): Step<Value, Value> & { readonly metadata: object } => ({
  kind: "metadata",
  type: "metadata",
  metadata: data,
  run: (value) => value,
});

/** The schemas of single values, and of alternatives. */
import { hasWrongType, type InferOutput, type Issue, is, reject, type Schema } from "./parse.ts";

/** @param details properties for the generators */
const createSchema = <Output>(
  type: string,
  accepts: (value: unknown) => boolean,
  details?: object,
): Schema<Output> => ({
  kind: "schema",
  type,
  run: (value, issues) => (accepts(value) ? (value as Output) : reject(issues)),
  ...details,
});

/** @__NO_SIDE_EFFECTS__ */
export const custom = <Output>(accepts: (value: unknown) => boolean): Schema<Output> =>
  createSchema("custom", accepts);

/** @__NO_SIDE_EFFECTS__ */
export const unknown = (): Schema => createSchema("unknown", () => true);

/** @__NO_SIDE_EFFECTS__ */
export const string = (): Schema<string> => createSchema("string", (value) => typeof value === "string");

/** @__NO_SIDE_EFFECTS__ */
export const number = (): Schema<number> =>
  createSchema("number", (value) => typeof value === "number" && !Number.isNaN(value));

/** @__NO_SIDE_EFFECTS__ */
export const boolean = (): Schema<boolean> => createSchema("boolean", (value) => typeof value === "boolean");

/** @__NO_SIDE_EFFECTS__ */
const nullSchema = (): Schema<null> => createSchema("null", (value) => value === null);

export { nullSchema as null };

/** @__NO_SIDE_EFFECTS__ */
export const literal = <const Value extends string | number | boolean>(expected: Value): Schema<Value> =>
  createSchema("literal", (value) => value === expected, { literal: expected });

/** @__NO_SIDE_EFFECTS__ */
export const picklist = <const Options extends readonly (string | number)[]>(
  options: Options,
): Schema<Options[number]> =>
  createSchema("picklist", (value) => options.includes(value as string), { options });

type Defined = NonNullable<unknown> | null;

/** A schema for a field that an object may omit. */
export interface OptionalSchema<Output, Wrapped extends Schema, Default> extends Schema<Output> {
  readonly type: "optional" | "exact_optional";
  readonly wrapped: Wrapped;
  /** The input that replaces a missing value. */
  readonly default: Default;
}

/** A field that may be missing or `undefined`. */
export function optional<S extends Schema>(
  wrapped: S,
): OptionalSchema<InferOutput<S> | undefined, S, undefined>;
export function optional<S extends Schema>(
  wrapped: S,
  fallback: Defined,
): OptionalSchema<InferOutput<S>, S, Defined>;
/** @__NO_SIDE_EFFECTS__ */
export function optional(wrapped: Schema, fallback?: Defined): OptionalSchema<unknown, Schema, unknown> {
  return {
    kind: "schema",
    type: "optional",
    wrapped,
    default: fallback,
    run(value, issues) {
      const input = value === undefined ? fallback : value;
      return input === undefined ? input : wrapped.run(input, issues);
    },
  };
}

/** A field that may be missing, but not `undefined`. */
export function exactOptional<S extends Schema>(wrapped: S): OptionalSchema<InferOutput<S>, S, undefined>;
export function exactOptional<S extends Schema>(
  wrapped: S,
  fallback: Defined,
): OptionalSchema<InferOutput<S>, S, Defined>;
/** @__NO_SIDE_EFFECTS__ */
export function exactOptional(wrapped: Schema, fallback?: Defined): OptionalSchema<unknown, Schema, unknown> {
  return { kind: "schema", type: "exact_optional", wrapped, default: fallback, run: wrapped.run };
}

/** @__NO_SIDE_EFFECTS__ */
export const nullable = <Output>(
  wrapped: Schema<Output>,
): Schema<Output | null> & { readonly wrapped: Schema } => ({
  kind: "schema",
  type: "nullable",
  wrapped,
  run: (value, issues) => (value === null ? null : wrapped.run(value, issues)),
});

/**
 * Replaces an invalid value. Unlike in valibot, a missing field is not replaced.
 * @__NO_SIDE_EFFECTS__
 */
export const fallback = <Output>(schema: Schema<Output>, replacement: NoInfer<Output>): Schema<Output> => ({
  ...schema,
  run: (value) => (is(schema, value) ? schema.run(value, []) : replacement),
});

/**
 * The first option that accepts the value. If none does, and only one option has the value's type, the issues are
 * those of that option. Otherwise there is one issue, which leads to a nested value if possible.
 * @__NO_SIDE_EFFECTS__
 */
export const union = <const Options extends readonly Schema[]>(
  options: Options,
): Schema<InferOutput<Options[number]>> & { readonly options: Options } => ({
  kind: "schema",
  type: "union",
  options,
  run(value, issues) {
    const failures: { readonly output: unknown; readonly issues: Issue[] }[] = [];
    for (const option of options) {
      const optionIssues: Issue[] = [];
      const output = option.run(value, optionIssues);
      if (optionIssues.length === 0) return output as InferOutput<Options[number]>;
      failures.push({ output, issues: optionIssues });
    }
    const typed = failures.filter((failure) => !failure.issues.some(hasWrongType));
    const closest = typed.length > 0 ? typed : failures;
    const all = closest.flatMap((failure) => failure.issues);
    if (closest.length === 1) for (const issue of all) issues.push(issue);
    else
      issues.push({ path: [], ...all.find(({ path }) => path.length > 0), hasWrongType: typed.length === 0 });
    return (closest.length === 1 ? closest[0]?.output : value) as InferOutput<Options[number]>;
  },
});

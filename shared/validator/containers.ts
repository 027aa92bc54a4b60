/** The schemas of objects and arrays. */
import { type InferOutput, type Issue, is, reject, type Schema } from "./parse.ts";

export type ObjectEntries = Readonly<Record<string, Schema & { readonly default?: unknown }>>;

type OptionalKeys<Entries> = {
  [Key in keyof Entries]: Entries[Key] extends { readonly default: undefined } ? Key : never;
}[keyof Entries];

type Flatten<Fields> = { [Key in keyof Fields]: Fields[Key] } & {};

type ObjectOutput<Entries extends ObjectEntries> = Flatten<
  { -readonly [Key in Exclude<keyof Entries, OptionalKeys<Entries>>]: InferOutput<Entries[Key]> } & {
    -readonly [Key in OptionalKeys<Entries>]?: InferOutput<Entries[Key]>;
  }
>;

export interface ObjectSchema<Entries extends ObjectEntries> extends Schema<ObjectOutput<Entries>> {
  readonly entries: Entries;
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null;

/** Parses a field or an item, and adds its key to the paths of its issues. */
function parseChild<Output>(
  schema: Schema<Output>,
  key: string | number,
  value: unknown,
  issues: Issue[],
): Output {
  const start = issues.length;
  const output = schema.run(value, issues);
  for (let index = start; index < issues.length; index++) {
    const issue = issues[index] as Issue;
    if (issue.path.length === 0) issue.found = value;
    issue.path.unshift(key);
  }
  return output;
}

/**
 * An object whose unknown fields are dropped. The output has its fields in the order of `entries`.
 * @__NO_SIDE_EFFECTS__
 */
export const object = <const Entries extends ObjectEntries>(entries: Entries): ObjectSchema<Entries> => ({
  kind: "schema",
  type: "object",
  entries,
  run(value, issues) {
    if (!isObject(value)) return reject(issues);
    const output: Record<string, unknown> = {};
    for (const key in entries) {
      const schema = entries[key] as ObjectEntries[string];
      if (key in value) output[key] = parseChild(schema, key, value[key], issues);
      else if (schema.type !== "optional" && schema.type !== "exact_optional") reject(issues, key);
      else if (schema.default !== undefined) output[key] = parseChild(schema, key, schema.default, issues);
    }
    return output as ObjectOutput<Entries>;
  },
});

/**
 * An object whose first unknown field is an issue.
 * @__NO_SIDE_EFFECTS__
 */
export function strictObject<const Entries extends ObjectEntries>(entries: Entries): ObjectSchema<Entries> {
  const known = object(entries);
  return {
    kind: "schema",
    type: "strict_object",
    entries,
    run(value, issues) {
      const output = known.run(value, issues);
      if (isObject(value))
        for (const key in value) if (!Object.hasOwn(entries, key)) return reject(issues, key, value[key]);
      return output;
    },
  };
}

/**
 * One of several objects, which the field `key` selects.
 * @__NO_SIDE_EFFECTS__
 */
export const variant = <
  Key extends string,
  const Options extends readonly (Schema & { readonly entries: Readonly<Record<Key, Schema>> })[],
>(
  key: Key,
  options: Options,
): Schema<InferOutput<Options[number]>> & { readonly options: Options } => ({
  kind: "schema",
  type: "variant",
  options,
  run(value, issues) {
    if (!isObject(value)) return reject(issues);
    for (const option of options)
      if (is(option.entries[key], value[key]))
        return option.run(value, issues) as InferOutput<Options[number]>;
    return reject(issues, key, value[key]);
  },
});

/**
 * An object with any field names. Names that could change an object's prototype are dropped.
 * @__NO_SIDE_EFFECTS__
 */
export const record = <Output>(
  key: Schema<string>,
  item: Schema<Output>,
): Schema<Record<string, Output>> & { readonly key: Schema; readonly value: Schema } => ({
  kind: "schema",
  type: "record",
  key,
  value: item,
  run(value, issues) {
    if (!isObject(value)) return reject(issues);
    const output: Record<string, Output> = {};
    for (const name of Object.keys(value))
      if (!["__proto__", "prototype", "constructor"].includes(name))
        output[parseChild(key, name, name, issues)] = parseChild(item, name, value[name], issues);
    return output;
  },
});

/** @__NO_SIDE_EFFECTS__ */
export const array = <Output>(item: Schema<Output>): Schema<Output[]> & { readonly item: Schema } => ({
  kind: "schema",
  type: "array",
  item,
  run(value, issues) {
    if (!Array.isArray(value)) return reject(issues);
    const output: Output[] = [];
    // `map` would skip the holes of a sparse array.
    for (let index = 0; index < value.length; index++)
      output.push(parseChild(item, index, value[index], issues));
    return output;
  },
});

type TupleSchema<Items extends readonly Schema[]> = Schema<{
  -readonly [Index in keyof Items]: InferOutput<Items[Index]>;
}>;

/**
 * An array with a schema for each position. Further items are dropped.
 * @__NO_SIDE_EFFECTS__
 */
export const tuple = <const Items extends readonly Schema[]>(items: Items): TupleSchema<Items> => ({
  kind: "schema",
  type: "tuple",
  run: (value, issues) =>
    Array.isArray(value)
      ? (items.map((item, index) => parseChild(item, index, value[index], issues)) as InferOutput<
          TupleSchema<Items>
        >)
      : reject(issues),
});

/**
 * A tuple whose first further item is an issue.
 * @__NO_SIDE_EFFECTS__
 */
export function strictTuple<const Items extends readonly Schema[]>(items: Items): TupleSchema<Items> {
  const known = tuple(items);
  return {
    kind: "schema",
    type: "strict_tuple",
    run(value, issues) {
      const output = known.run(value, issues);
      const isTooLong = Array.isArray(value) && value.length > items.length;
      return isTooLong ? reject(issues, items.length, value[items.length]) : output;
    },
  };
}

/** What all schemas have in common, and the functions that run one. */

export interface Issue {
  /** The object keys and array indexes that lead to the invalid value, outermost first. */
  readonly path: (string | number)[];
  /** The input at `path`. It is not set for an empty path. */
  found?: unknown;
  /** False if the value has the schema's type and only fails a validation, such as a maximum. */
  hasWrongType: boolean;
}

/** A schema, or an action in a `pipe`. */
export interface Step<Input, Output> {
  readonly kind: "schema" | "validation" | "transformation" | "metadata";
  readonly type: string;
  /** Returns the parsed value. If it adds to `issues`, the result is not valid. */
  readonly run: (value: Input, issues: Issue[]) => Output;
}

export type Schema<Output = unknown> = Step<unknown, Output>;

export type InferOutput<S extends Schema> = ReturnType<S["run"]>;

export type ParseResult<Output> =
  | { readonly success: true; readonly output: Output }
  | { readonly success: false; readonly issues: readonly [Issue, ...Issue[]] };

export function safeParse<S extends Schema>(schema: S, value: unknown): ParseResult<InferOutput<S>> {
  const issues: Issue[] = [];
  const output = schema.run(value, issues) as InferOutput<S>;
  return issues.length === 0 ? { success: true, output } : { success: false, issues: issues as [Issue] };
}

export const is = <Output>(schema: Schema<Output>, value: unknown): value is Output =>
  safeParse(schema, value).success;

/** Reports that the value, or its property `key`, has the wrong type. The result only satisfies the type checker. */
export function reject<Output>(issues: Issue[], key?: string | number, found?: unknown): Output {
  issues.push({ path: key === undefined ? [] : [key], found, hasWrongType: true });
  return undefined as Output;
}

export const hasWrongType = (issue: Issue): boolean => issue.hasWrongType;

/** Compares a reply with an expectation in every field. A field that the expectation lacks must be absent. */

/** Stands for a field that has more than one right value. */
export class Accepted {
  readonly description: string;
  readonly test: (value: unknown) => boolean;

  constructor(description: string, test: (value: unknown) => boolean) {
    this.description = description;
    this.test = test;
  }
}

export const between = (min: number, max: number): Accepted =>
  new Accepted(`${min} to ${max}`, (value) => typeof value === "number" && value >= min && value <= max);

export const oneOf = (...values: readonly unknown[]): Accepted =>
  new Accepted(values.map(String).join(" or "), (value) => values.includes(value));

export const either = (options: readonly Accepted[]): Accepted =>
  new Accepted(options.map(({ description }) => description).join(", or "), (value) =>
    options.some(({ test }) => test(value)),
  );

export const anyOfType = (type: "string" | "number" | "boolean"): Accepted =>
  new Accepted(`any ${type}`, (value) => typeof value === type);

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !(value instanceof Accepted);

export function listDifferences(actual: unknown, expected: unknown, path = "reply"): readonly string[] {
  if (isObject(actual) && isObject(expected)) {
    return Object.keys({ ...expected, ...actual }).flatMap((name) =>
      listDifferences(actual[name], expected[name], `${path}.${name}`),
    );
  }
  if (expected instanceof Accepted ? expected.test(actual) : actual === expected) {
    return [];
  }
  const description = expected instanceof Accepted ? expected.description : JSON.stringify(expected);
  return [`${path}: expected ${description}, got ${JSON.stringify(actual)}`];
}

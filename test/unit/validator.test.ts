/** Compares the validator with valibot, on random schemas and on inputs that are close to valid. */
import fc from "fast-check";
import * as valibot from "valibot";
import { expect, test } from "vitest";
import * as own from "../../shared/validator/index.ts";
import "./core/seed.ts";

/** The two libraries have the same API, so each schema is a function that builds it with either of them. */
type Library = typeof own;

interface Sample {
  readonly build: (v: Library) => own.Schema;
  readonly inputs: fc.Arbitrary<unknown>;
}

const anything = fc.constantFrom<unknown[]>(
  ...[undefined, null, true, 0, 1, 2, 1.5, -1, 2 ** 53, Number.NaN, Number.POSITIVE_INFINITY],
  ...["", "a", "b", "ab", "abc", [], [1], ["a", "a"], new Array(2), {}, { a: 1 }, { kind: "c" }, new Date(0)],
  JSON.parse('{ "__proto__": 1, "constructor": 2, "b": 3 }'),
);

const createSample = (build: Sample["build"], likely: fc.Arbitrary<unknown>): Sample => ({
  build,
  inputs: fc.oneof({ arbitrary: likely, weight: 5 }, { arbitrary: anything, weight: 1 }),
});

const numbers = fc.constantFrom(-1, 0, 0.5, 1, 2, 3, Number.POSITIVE_INFINITY);
const strings = fc.constantFrom("", "a", "b", "ab", "abc");

const values = fc.constantFrom(
  createSample((v) => v.unknown(), anything),
  createSample((v) => v.boolean(), fc.boolean()),
  createSample((v) => v.null(), fc.constant(null)),
  createSample((v) => v.literal("a"), strings),
  createSample((v) => v.picklist(["a", "b", 1]), strings),
  createSample((v) => v.custom(Number.isInteger), numbers),
  createSample((v) => v.number(), numbers),
  createSample((v) => v.nullable(v.fallback(v.string(), "other")), strings),
  createSample((v) => v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(2)), numbers),
  createSample((v) => v.pipe(v.number(), v.finite(), v.gtValue(0), v.metadata({})), numbers),
  createSample((v) => v.pipe(v.string(), v.minLength(1), v.maxLength(2), v.regex(/^a/)), strings),
  createSample((v) => v.pipe(v.string(), v.length(1), v.transform(Number), v.number()), strings),
);

function combine(a: Sample, b: Sample): fc.Arbitrary<Sample> {
  const objects = fc.record(
    { kind: fc.constantFrom("a", "b"), b: b.inputs, a: a.inputs },
    { requiredKeys: [], noNullPrototype: true },
  );
  const lists = fc.array(a.inputs, { maxLength: 3 });
  const pairs = fc.oneof(fc.tuple(a.inputs, b.inputs), lists);
  const isShort = (value: unknown): boolean => String(JSON.stringify(value)).length < 8;
  return fc.constantFrom(
    createSample((v) => v.object({ a: a.build(v), b: v.optional(b.build(v)) }), objects),
    createSample(
      (v) => v.object({ a: v.optional(a.build(v), 1), b: v.exactOptional(b.build(v), "a") }),
      objects,
    ),
    createSample(
      (v) => v.strictObject({ a: v.exactOptional(a.build(v)), b: v.nullable(b.build(v)) }),
      objects,
    ),
    createSample((v) => v.record(v.string(), a.build(v)), objects),
    createSample(
      (v) =>
        v.variant("kind", [
          v.object({ kind: v.literal("a"), a: a.build(v) }),
          v.object({ kind: v.picklist(["b"]), b: b.build(v) }),
        ]),
      objects,
    ),
    createSample((v) => v.pipe(v.array(a.build(v)), v.minLength(1), v.maxLength(2)), lists),
    createSample((v) => v.tuple([a.build(v), b.build(v)]), pairs),
    createSample((v) => v.strictTuple([a.build(v), b.build(v)]), pairs),
    createSample((v) => v.pipe(a.build(v), v.check(isShort), v.metadata({})), a.inputs),
    createSample((v) => v.pipe(a.build(v), v.transform(Array.of), v.check(isShort)), a.inputs),
    createSample((v) => v.union([a.build(v), b.build(v)]), fc.oneof(a.inputs, b.inputs)),
  );
}

const createSamples = (depth: number): fc.Arbitrary<Sample> =>
  depth === 0
    ? values
    : fc.oneof(
        { arbitrary: values, weight: 1 },
        {
          arbitrary: fc
            .tuple(createSamples(depth - 1), createSamples(depth - 1))
            .chain(([a, b]) => combine(a, b)),
          weight: 5,
        },
      );

/** valibot nests the issues of a union's options. This returns the path of the first one that has a path. */
const getPath = ({
  path = [] as never,
  issues = [] as never,
}: valibot.BaseIssue<unknown>): valibot.IssuePathItem[] => [
  ...path,
  ...(issues.map(getPath).find(({ length }) => length > 0) ?? []),
];

test("the outputs, and the paths and values of the issues, are those of valibot", () => {
  const cases = createSamples(3).chain(({ build, inputs }) =>
    fc.tuple(fc.constant(build), fc.array(inputs, { minLength: 8, maxLength: 8 })),
  );
  const outcomes = new Set<boolean>();
  fc.assert(
    fc.property(cases, ([build, inputs]) => {
      const reference = build(valibot as unknown as Library) as unknown as valibot.GenericSchema;
      for (const input of inputs) {
        const expected = valibot.safeParse(reference, input);
        const actual = own.safeParse(build(own), input);
        outcomes.add(actual.success);
        expect(actual.success ? [] : actual.issues.map(({ path, found }) => ({ path, found }))).toEqual(
          (expected.issues ?? []).map(getPath).map((path) => ({
            path: path.map(({ key }) => key),
            found: path.at(-1)?.value,
          })),
        );
        if (!actual.success) continue;
        expect(actual.output).toStrictEqual(expected.output);
        // The order of fields is part of a rule's hash.
        expect(JSON.stringify(actual.output)).toBe(JSON.stringify(expected.output));
      }
    }),
    { numRuns: 1_000 },
  );
  expect(outcomes.size).toBe(2);
});

/** Reads a field from a streamed response body, and compares the result with JSON.parse. */
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { createFieldReader } from "../../../../../shared/rules/costs/response-field.ts";
import { cases } from "../../../../length.ts";

type JsonObject = Record<string, unknown>;

const FIELD = "usage.total_tokens";

/** @param cuts the offsets at which the text is split into chunks */
function readField(text: string, type = "application/json", cuts: readonly number[] = [], field = FIELD) {
  const reader = createFieldReader(field, type);
  const bytes = new TextEncoder().encode(text);
  const offsets = [0, ...cuts.map((cut) => cut % (bytes.length + 1)).sort((a, b) => a - b), bytes.length];
  offsets.slice(1).forEach((end, at) => {
    reader.read(bytes.subarray(offsets[at], end));
  });
  reader.end();
  return reader.rawValue;
}

it.each([
  ['{"usage":{"total_tokens":42}}', "42"],
  ['{"id":"a","usage" : { "input":1, "total_tokens" : 42 , "more":{"total_tokens":7}},"x":[1]}', "42"],
  ['{"total_tokens":1,"a":{"usage":{"total_tokens":2}},"b":[{"usage":{"total_tokens":3}}]}', undefined],
  ['{"text":"\\"usage\\":{\\"total_tokens\\":9}}","usage":{"total_tokens":5}}', "5"],
  ['{"\\u0075sage":{"total_tokens":5}}', "5"],
  ['{"usage":{"total_tokens":"5"}}', '"5"'],
  ['{"usage":{"total_tokens":5}}\n{"usage":null}\n{"usage":{"total_tokens":6}}\n', "6"],
  ['[{"usage":{"total_tokens":5}},\n{"usage":{"total_tokens":6}}]', "6"],
  ['no json at all } ] \\ " {', undefined],
])("usage.total_tokens in %s is read as %s", (text, expected) => {
  expect(readField(text)).toBe(expected);
});

it.each(["\n", "\r\n", "\r"])(
  "reads the field from the last event that has it, with the line ending %j",
  (end) => {
    const lines = [
      ...[": hello", "event: chunk", 'data: {"usage":null,"text":"data: {"}', ""],
      ...[
        'data: {"usage":{"total_tokens":3}}',
        "",
        'data: {"usage":',
        'data: {"total_tokens":4}}',
        "id: 7",
        "",
      ],
      ...['other: {"usage":{"total_tokens":9}}', "", "data: [DONE]", "", ""],
    ];
    expect(readField(lines.join(end), "text/event-stream; charset=utf-8")).toBe("4");
    // A truncated event does not affect the next one.
    expect(
      readField(['data: {"usage":{"tot', "", 'data: {"a":1}', "", ""].join(end), "text/event-stream"),
    ).toBe(undefined);
  },
);

it("agrees with JSON.parse wherever the body is split into chunks", async () => {
  const names = fc.constantFrom("a", "b", "ü", "c", '"', "\\");
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { depthSize: "small" },
      fc.integer(),
      fc.string(),
      fc.constant(null),
      tie("list"),
      tie("table"),
    ),
    list: fc.array(tie("value"), { maxLength: 3 }),
    table: fc.dictionary(names, tie("value"), { maxKeys: 4 }),
  }));
  const table = fc.dictionary(names, value, { maxKeys: 4 });
  const path = fc.array(fc.constantFrom("a", "b", "ü"), { minLength: 1, maxLength: 3 });
  const lookUp = (object: JsonObject, [name = "", ...rest]: readonly string[]): unknown => {
    const next = Object.hasOwn(object, name) ? object[name] : undefined;
    if (rest.length > 0) {
      return isObject(next) ? lookUp(next, rest) : undefined;
    }
    return next === null || typeof next === "object" ? undefined : next;
  };
  const isObject = (candidate: unknown): candidate is JsonObject =>
    typeof candidate === "object" && candidate !== null && !Array.isArray(candidate);
  let found = 0;
  await fc.assert(
    fc.property(
      table,
      path,
      fc.array(fc.nat(), { maxLength: 5 }),
      fc.boolean(),
      (body, names, cuts, isPretty) => {
        const expected = lookUp(body, names);
        const read = readField(
          JSON.stringify(body, null, isPretty ? 2 : 0),
          undefined,
          cuts,
          names.join("."),
        );
        expect(read === undefined ? undefined : JSON.parse(read)).toEqual(expected);
        if (expected !== undefined) {
          found += 1;
        }
      },
    ),
    { seed: 24, numRuns: cases(5_000) },
  );
  expect(found).toBeGreaterThan(10);
});

it("accepts arbitrary bytes, and buffers only a bounded part of a long value", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.boolean(), (bytes, isStream) => {
      const reader = createFieldReader(FIELD, isStream ? "text/event-stream" : null);
      reader.read(bytes);
      reader.end();
      expect(reader.rawValue).toBe(undefined);
    }),
    { seed: 24 },
  );
  expect(
    readField(`{"${"x".repeat(100_000)}":1,"usage":{"total_tokens":${"9".repeat(100_000)}}}`)?.length,
  ).toBeLessThan(600);
});

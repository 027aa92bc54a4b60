/** What is read of an answer as it passes, against JSON.parse over the whole. */
import fc from "fast-check";
import { expect, it } from "vitest";
import { createFieldReader } from "../../../shared/rules/response-field.ts";
import { cases } from "../../length.ts";

type Table = Record<string, unknown>;

const FIELD = "usage.total_tokens";

/** @param cuts where the text is cut into chunks */
function said(text: string, type = "application/json", cuts: readonly number[] = [], field = FIELD) {
  const reader = createFieldReader(field, type);
  const bytes = new TextEncoder().encode(text);
  const places = [0, ...cuts.map((cut) => cut % (bytes.length + 1)).sort((a, b) => a - b), bytes.length];
  places.slice(1).forEach((end, at) => {
    reader.read(bytes.subarray(places[at], end));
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
])("%s says %s", (text, wanted) => {
  expect(said(text)).toBe(wanted);
});

it.each(["\n", "\r\n", "\r"])("reads the last event of a stream that says it, with line ends %j", (end) => {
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
  expect(said(lines.join(end), "text/event-stream; charset=utf-8")).toBe("4");
  // What was cut off before its end says nothing of the next.
  expect(said(['data: {"usage":{"tot', "", 'data: {"a":1}', "", ""].join(end), "text/event-stream")).toBe(
    undefined,
  );
});

it("agrees with JSON.parse, however the answer is cut", () => {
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
  const wanted = (within: Table, [name = "", ...rest]: readonly string[]): unknown => {
    const next = Object.hasOwn(within, name) ? within[name] : undefined;
    if (rest.length > 0) return isTable(next) ? wanted(next, rest) : undefined;
    return next === null || typeof next === "object" ? undefined : next;
  };
  const isTable = (one: unknown): one is Table =>
    typeof one === "object" && one !== null && !Array.isArray(one);
  let found = 0;
  fc.assert(
    fc.property(
      table,
      path,
      fc.array(fc.nat(), { maxLength: 5 }),
      fc.boolean(),
      (answer, names, cuts, isPretty) => {
        const expected = wanted(answer, names);
        const read = said(JSON.stringify(answer, null, isPretty ? 2 : 0), undefined, cuts, names.join("."));
        expect(read === undefined ? undefined : JSON.parse(read)).toEqual(expected);
        if (expected !== undefined) found += 1;
      },
    ),
    { seed: 24, numRuns: cases(5_000) },
  );
  expect(found).toBeGreaterThan(10);
});

it("reads anything at all, and keeps no more than it needs", () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.boolean(), (bytes, isStream) => {
      const reader = createFieldReader(FIELD, isStream ? "text/event-stream" : null);
      reader.read(bytes);
      reader.end();
      expect(reader.rawValue).toBe(undefined);
    }),
    { seed: 24 },
  );
  expect(
    said(`{"${"x".repeat(100_000)}":1,"usage":{"total_tokens":${"9".repeat(100_000)}}}`)?.length,
  ).toBeLessThan(600);
});

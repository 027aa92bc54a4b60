/** Records are found in any text, however it is cut into pieces. */
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { RECORD_CHARS_MAX } from "../../../cli/logs/bounds.ts";
import { createSplitter } from "../../../cli/logs/split.ts";
import { JsonSplitter } from "../../../cli/logs/split-json.ts";
import { cases } from "../../length.ts";

/** What comes out of a text that comes in such pieces, with the numbers of the lines. */
function split(pieces: readonly string[], make = createSplitter) {
  const found: { text: string | undefined; lineNumber: number; isRecord: boolean }[] = [];
  const lines = make((text, lineNumber, isRecord) => found.push({ text, lineNumber, isRecord }));
  for (const piece of pieces) lines.push(piece);
  lines.end();
  return found;
}
const records = (pieces: readonly string[]) =>
  split(pieces, (use) => new JsonSplitter(use)).map(({ text }) =>
    text === undefined ? undefined : JSON.parse(text),
  );

/** Cuts a text at drawn places. */
const cut = (text: string, places: readonly number[]): string[] => {
  const at = [0, ...places.map((place) => place % (text.length + 1)).sort((a, b) => a - b), text.length];
  return at.slice(1).map((end, index) => text.slice(at[index], end));
};

const record = fc.dictionary(fc.string(), fc.jsonValue(), { minKeys: 1 });
const LAYOUTS: Readonly<Record<string, (all: readonly object[]) => string>> = {
  "one a line": (all) => all.map((one) => JSON.stringify(one)).join("\n"),
  "without line ends": (all) => all.map((one) => JSON.stringify(one)).join(""),
  "over several lines": (all) => all.map((one) => JSON.stringify(one, null, 2)).join("\n"),
  "with braces on lines of their own": (all) =>
    all
      .map((one) => JSON.stringify(one, null, 2).replace(/^( *"(?:[^"\\]|\\.)*": )([{[])$/gm, "$1\n$2"))
      .join("\n"),
  "in an array": (all) => JSON.stringify(all),
  "in an array over several lines": (all) => JSON.stringify(all, null, "\t"),
};

test.each(Object.entries(LAYOUTS))("records %s are found, in any pieces", (_name, layout) => {
  fc.assert(
    fc.property(fc.array(record, { minLength: 1, maxLength: 5 }), fc.array(fc.nat(10_000)), (all, places) => {
      const plain = JSON.parse(JSON.stringify(all));
      expect(records(cut(layout(all), places))).toEqual(plain);
    }),
    { seed: 1, numRuns: 100 },
  );
});

test("any text is cut alike, in one piece or in many", () => {
  const scrap = fc.constantFrom(
    "{",
    "}",
    "[",
    "]",
    '"',
    "\\",
    "\n",
    ":",
    ",",
    " ",
    "a",
    '{"a":1}',
    '{"b":"x"}\n',
  );
  fc.assert(
    fc.property(fc.array(scrap, { maxLength: 60 }), fc.array(fc.nat(100)), (scraps, places) => {
      const text = scraps.join("");
      const whole = split([text], (use) => new JsonSplitter(use));
      expect(split(cut(text, places), (use) => new JsonSplitter(use))).toEqual(whole);
    }),
    { seed: 1, numRuns: cases(500) },
  );
});

describe("a record that was cut off", () => {
  const texts = (text: string) => split([text], (use) => new JsonSplitter(use)).map((found) => found.text);

  test("does not take the next one with it", () => {
    expect(texts('{"a":"x\n{"b":1}')).toEqual(['{"a":"x', '{"b":1}']);
    expect(texts('{"a":1,\n{"b":1}')).toEqual(['{"a":1,\n', '{"b":1}']);
    expect(texts('{\n "a": [\n  1\n}\n{\n "b": 1\n}')).toEqual(['{\n "a": [\n  1\n}', '{\n "b": 1\n}']);
  });

  test("is told at the end", () => {
    expect(texts('{"a":1}{"b":')).toEqual(['{"a":1}', '{"b":']);
  });
});

test("words between records are lines", () => {
  const found = split(["> shop@1.0.0 tail\n", '{\n "a": 1\n}\nConnection lost\n{\n "b": 1\n}\n']);
  expect(found).toEqual([
    { text: "> shop@1.0.0 tail", lineNumber: 1, isRecord: false },
    { text: '{\n "a": 1\n}', lineNumber: 2, isRecord: true },
    { text: "Connection lost", lineNumber: 5, isRecord: false },
    { text: '{\n "b": 1\n}', lineNumber: 6, isRecord: true },
  ]);
});

test("an array of any length within an object is read record by record", () => {
  const count = 40_000;
  const text = `{"success":true,"logs":[${'{"path":"/a/long/way/to/go"},'.repeat(count)}{"path":"/"}],"more":[{"a":1}]}`;
  expect(text.length).toBeGreaterThan(RECORD_CHARS_MAX);
  const found = records(
    cut(
      text,
      Array.from({ length: 40 }, (_, index) => index * 30_000),
    ),
  );
  expect(found).toHaveLength(count + 1);
  expect(found.at(-1)).toEqual({ path: "/" });
});

test("a record that is too long is told, and the next one read", () => {
  const long = `{"a":"${"x".repeat(RECORD_CHARS_MAX)}"}`;
  expect(records(cut(`${long}\n{"b":1}`, [1_000, 1_000_000, 1_048_580]))).toEqual([undefined, { b: 1 }]);
});

describe("a log with a line for each record", () => {
  test("may mix kinds, and has lines that are cut off", () => {
    const lines = ['{"a":1}', "common", '{"b":', '{"c":1}'];
    expect(split([lines.join("\n")]).map(({ text }) => text)).toEqual(lines);
  });

  test("is known by one such line", () => {
    expect(split(['{"cut off', '\n{"a":1}\n', "x"]).map(({ text }) => text)).toEqual([
      '{"cut off',
      '{"a":1}',
      "x",
    ]);
  });
});

/** The splitters find the same records however a text is divided into chunks. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { RECORD_CHARS_MAX } from "../../../../../../cli/traffic/logs/bounds.ts";
import { createSplitter } from "../../../../../../cli/traffic/logs/input/split.ts";
import { JsonSplitter } from "../../../../../../cli/traffic/logs/input/split-json.ts";
import { cases } from "../../../../../length.ts";

/** Feeds the chunks to a splitter, and returns the records and lines that it finds. */
function split(chunks: readonly string[], create = createSplitter) {
  const found: { text: string | undefined; lineNumber: number; isRecord: boolean }[] = [];
  const lines = create((text, lineNumber, isRecord) => found.push({ text, lineNumber, isRecord }));
  for (const chunk of chunks) {
    lines.push(chunk);
  }
  lines.end();
  return found;
}
const parseRecords = (chunks: readonly string[]) =>
  split(chunks, (emit) => new JsonSplitter(emit)).map(({ text }) =>
    text === undefined ? undefined : JSON.parse(text),
  );

/** Cuts a text into chunks at the given offsets. */
const cut = (text: string, offsets: readonly number[]): string[] => {
  const at = [0, ...offsets.map((offset) => offset % (text.length + 1)).sort((a, b) => a - b), text.length];
  return at.slice(1).map((end, index) => text.slice(at[index], end));
};

const record = fc.dictionary(fc.string(), fc.jsonValue(), { minKeys: 1 });
const LAYOUTS: Readonly<Record<string, (all: readonly object[]) => string>> = {
  "on one line each": (all) => all.map((item) => JSON.stringify(item)).join("\n"),
  "without newlines": (all) => all.map((item) => JSON.stringify(item)).join(""),
  "over several lines": (all) => all.map((item) => JSON.stringify(item, null, 2)).join("\n"),
  "with braces on lines of their own": (all) =>
    all
      .map((item) => JSON.stringify(item, null, 2).replace(/^( *"(?:[^"\\]|\\.)*": )([{[])$/gm, "$1\n$2"))
      .join("\n"),
  "in an array": (all) => JSON.stringify(all),
  "in an array over several lines": (all) => JSON.stringify(all, null, "\t"),
};

test.each(Object.entries(LAYOUTS))(
  "records %s are found, whatever the chunk boundaries",
  async (_name, layout) => {
    await fc.assert(
      fc.property(
        fc.array(record, { minLength: 1, maxLength: 5 }),
        fc.array(fc.nat(10_000)),
        (all, offsets) => {
          const plain = JSON.parse(JSON.stringify(all));
          expect(parseRecords(cut(layout(all), offsets))).toEqual(plain);
        },
      ),
      { seed: 1, numRuns: 100 },
    );
  },
);

test("arbitrary text is split the same way in one chunk or in many", async () => {
  const fragment = fc.constantFrom(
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
  await fc.assert(
    fc.property(fc.array(fragment, { maxLength: 60 }), fc.array(fc.nat(100)), (fragments, offsets) => {
      const text = fragments.join("");
      const whole = split([text], (emit) => new JsonSplitter(emit));
      expect(split(cut(text, offsets), (emit) => new JsonSplitter(emit))).toEqual(whole);
    }),
    { seed: 1, numRuns: cases(500) },
  );
});

describe("a truncated record", () => {
  const texts = (text: string) => split([text], (emit) => new JsonSplitter(emit)).map((found) => found.text);

  test("does not swallow the next record", () => {
    expect(texts('{"a":"x\n{"b":1}')).toEqual(['{"a":"x', '{"b":1}']);
    expect(texts('{"a":1,\n{"b":1}')).toEqual(['{"a":1,\n', '{"b":1}']);
    expect(texts('{\n "a": [\n  1\n}\n{\n "b": 1\n}')).toEqual(['{\n "a": [\n  1\n}', '{\n "b": 1\n}']);
  });

  test("is still emitted at the end of the input", () => {
    expect(texts('{"a":1}{"b":')).toEqual(['{"a":1}', '{"b":']);
  });
});

test("text between records is emitted as plain lines", () => {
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
  const found = parseRecords(
    cut(
      text,
      Array.from({ length: 40 }, (_, index) => index * 30_000),
    ),
  );
  expect(found).toHaveLength(count + 1);
  expect(found.at(-1)).toEqual({ path: "/" });
});

test("a record that is too long is reported, and the next one is still read", () => {
  const long = `{"a":"${"x".repeat(RECORD_CHARS_MAX)}"}`;
  expect(parseRecords(cut(`${long}\n{"b":1}`, [1_000, 1_000_000, 1_048_580]))).toEqual([undefined, { b: 1 }]);
});

describe("a log with a line for each record", () => {
  test("may mix formats, and may have truncated lines", () => {
    const lines = ['{"a":1}', "common", '{"b":', '{"c":1}'];
    expect(split([lines.join("\n")]).map(({ text }) => text)).toEqual(lines);
  });

  test("is detected from one complete JSON line, even after a truncated one", () => {
    expect(split(['{"cut off', '\n{"a":1}\n', "x"]).map(({ text }) => text)).toEqual([
      '{"cut off',
      '{"a":1}',
      "x",
    ]);
  });
});

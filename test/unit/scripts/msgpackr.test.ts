/** The codec behaves the same with the trimmed msgpackr, which is shipped, as with the whole library, which most tests run. */
import { deepStrictEqual } from "node:assert";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import * as fc from "fast-check";
import { Packr } from "msgpackr";
import { beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../../../scripts/entries.ts";
import { trimMsgpackr } from "../../../scripts/msgpackr.ts";
import * as whole from "../../../shared/protocol/codec.ts";
import { cases } from "../../length.ts";

async function loadTrimmedCodec(define: Record<string, string>): Promise<typeof whole> {
  const { outputFiles } = await build({
    absWorkingDir: ROOT,
    entryPoints: ["shared/protocol/codec.ts"],
    bundle: true,
    write: false,
    format: "cjs",
    minifySyntax: true,
    define,
    plugins: [trimMsgpackr],
  });
  const module = { exports: {} };
  new Function("module", `"use strict";${outputFiles[0]?.text}`)(module);
  return module.exports as typeof whole;
}

const anyValue = fc.anything({
  key: fc.oneof(fc.string(), fc.constant("__proto__")),
  stringUnit: "binary",
  maxDepth: 3,
  maxKeys: 20,
  withDate: true,
  withMap: true,
  withSet: true,
  withNullPrototype: true,
  withTypedArray: true,
});

/** Values at each length where the header of a string, an array, a map or a byte string grows. */
const LONG_VALUES = [15, 16, 31, 32, 64, 255, 256, 65_535, 65_536].flatMap((length) => [
  "a".repeat(length),
  "é".repeat(length),
  new Uint8Array(length),
  Array.from({ length }, (_, index) => index - 200),
  Object.fromEntries(Array.from({ length: Math.min(length, 300) }, (_, index) => [`k${index}`, index])),
]);

describe.each([
  ["the package", { Buffer: "undefined" }],
  ["the proxy Worker", {}],
])("the codec of %s", (_, define) => {
  let trimmed: typeof whole;
  beforeAll(async () => {
    trimmed = await loadTrimmedCodec(define);
  });

  const expectSameCoding = (value: unknown): void => {
    const bytes = whole.encodeEnvelope(1, value);
    expect(Buffer.compare(trimmed.encodeEnvelope(1, value), bytes)).toBe(0);
    deepStrictEqual(trimmed.decodeEnvelope(bytes), whole.decodeEnvelope(bytes));
  };

  it("writes the same bytes, and reads the same values", async () => {
    await fc.assert(fc.property(anyValue, expectSameCoding), { numRuns: cases(300) });
    for (const value of [...LONG_VALUES, 2n ** 60n, 2n ** 63n, new Error("a"), /a/]) {
      expectSameCoding(value);
    }
  });

  it("reads every row that an earlier release has stored", () => {
    const files = globSync(join(ROOT, "test/virtual/releases/recordings/*.jsonl"));
    const rows = files.flatMap((file) => [
      ...readFileSync(file, "utf8").matchAll(/"\$bytes":("(?:[^"\\]|\\.)*")/g),
    ]);
    expect(rows.length).toBeGreaterThan(100);
    for (const [, text = ""] of rows) {
      const bytes = Buffer.from(unescape(JSON.parse(text)), "latin1");
      deepStrictEqual(
        trimmed.decodeEnvelope(new Uint8Array(bytes)),
        whole.decodeEnvelope(new Uint8Array(bytes)),
      );
    }
  });

  it("reads the maps and the `undefined` that earlier releases wrote", () => {
    const bytes = new Packr({ useRecords: false }).pack([1, { a: undefined, b: 100 }]);
    expect(trimmed.decodeEnvelope(bytes)?.value).toStrictEqual({ a: undefined, b: 100 });
  });

  it("refuses a cut frame, further bytes and private extensions, and then reads the next frame", () => {
    const value = { text: "a".repeat(40), list: [1.5, 70_000], bytes: new Uint8Array(3) };
    const bytes = whole.encodeEnvelope(1, value);
    const refused = [
      ...Array.from(bytes, (_, length) => bytes.slice(0, length)),
      Uint8Array.of(...bytes, 0),
      new Packr({ useRecords: true }).pack([1, value]),
      new Packr({ useRecords: false, moreTypes: true }).pack([1, new Set([1])]),
    ];

    for (const frame of refused) {
      expect(trimmed.decodeEnvelope(frame)).toBeUndefined();
      expect(trimmed.decodeEnvelope(bytes)?.value).toEqual(value);
    }
  });
});

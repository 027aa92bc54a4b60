/** Fuzzes the line reader, which must never throw, and never invent a client or a time. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { LogEntry } from "../../../../../cli/traffic/logs/entry.ts";
import { splitRow } from "../../../../../cli/traffic/logs/formats/table.ts";
import { LineReader } from "../../../../../cli/traffic/logs/line-reader.ts";
import { cases } from "../../../../length.ts";
import { codePoint } from "../../../support/code-point.ts";

const FOLDER = fileURLToPath(new URL("samples", import.meta.url));
const LINES = readdirSync(FOLDER).flatMap((name) =>
  readFileSync(join(FOLDER, name), "utf8").trimEnd().split("\n"),
);

const listEntries = (parsed: ReturnType<LineReader["read"]>): LogEntry[] =>
  (Array.isArray(parsed) ? parsed : [parsed]).filter((item) => typeof item === "object");

/** True if the line contains the time, as minutes and seconds or as Unix time. */
function containsTime(at: number, line: string): boolean {
  const clock = new Date(at).toISOString().slice(14, 19);
  return line.includes(clock) || line.includes(String(Math.floor(at / 1_000)));
}

test("a randomly mutated line is either skipped, or yields a client and a time that it contains", async () => {
  const change = fc.record({
    at: fc.nat(600),
    drop: fc.nat(12),
    put: fc.oneof(
      fc.string({ maxLength: 6 }),
      fc.constantFrom(
        '"',
        "\\",
        "[",
        "]",
        " ",
        ",",
        "{",
        "}",
        "-",
        '" "',
        "] ",
        " - - [",
        "\t",
        "192.0.2.1 ",
      ),
    ),
  });
  await fc.assert(
    fc.property(fc.constantFrom(...LINES), fc.array(change, { maxLength: 4 }), (line, changes) => {
      let text = line;
      for (const { at, drop, put } of changes) {
        text = text.slice(0, at) + put + text.slice(at + drop);
      }
      for (const { at, client, request } of listEntries(new LineReader().read(text))) {
        expect(text).toContain(client);
        expect(containsTime(at, text)).toBe(true);
        expect(request.target).toMatch(/^\/[\x21-\x7e]*$/);
      }
    }),
    { seed: 1, numRuns: cases(6_000) },
  );
});

test("arbitrary text never makes the reader throw", async () => {
  const reader = new LineReader();
  await fc.assert(
    fc.property(
      fc.oneof(
        fc.string({ unit: codePoint }),
        fc.json(),
        fc.json().map((json) => `{"a":${json}}`),
      ),
      (text) => {
        expect(() => reader.read(text)).not.toThrow();
      },
    ),
    { seed: 1, numRuns: cases(2_000) },
  );
});

/**
 * Stops a line that hangs, which a test's timeout cannot do for synchronous code. A line takes milliseconds, and half a minute
 * with backtracking.
 */
const LINE_DEADLINE_MS = 5_000;

test("a long, repetitive line does not cause catastrophic backtracking", async () => {
  const heads = LINES.map((line) => line.slice(0, 150));
  const fragments = [
    '"',
    '\\"',
    " ",
    "{",
    "[",
    "a.",
    ".a-",
    "192.0.2.1, ",
    '"1" ',
    '" "',
    ",",
    '""',
    "- ",
    "\t",
    "\\x41",
  ];
  await fc.assert(
    fc.property(
      fc.constantFrom("", "{", "#Fields: ", "ClientIP,time,", ...heads),
      fc.constantFrom(...fragments),
      (head, fragment) => {
        const line = (head + fragment.repeat(60_000 / fragment.length)).slice(0, 60_000);
        const read = (): unknown => new LineReader().read(line);
        expect(() => runInNewContext("read()", { read }, { timeout: LINE_DEADLINE_MS })).not.toThrow();
      },
    ),
    { seed: 1, numRuns: cases(300), endOnFailure: true },
  );
});

test("a line is parsed the same way alone and after lines in other formats", async () => {
  const plain = LINES.filter((line) => !line.startsWith("#") && !line.includes("\t"));
  await fc.assert(
    fc.property(
      fc.array(fc.constantFrom(...plain.filter((line) => !line.startsWith("ClientIP"))), { maxLength: 8 }),
      (lines) => {
        const reader = new LineReader();
        for (const line of lines) {
          expect(reader.read(line)).toEqual(new LineReader().read(line));
        }
      },
    ),
    { seed: 1, numRuns: cases(500) },
  );
});

test("client-controlled fields cannot forge another IP address or time", async () => {
  // Servers escape only quotes and non-text bytes. The client controls the rest of its user name, request and user
  // agent.
  const word = fc.oneof(
    fc.string().map((text) => text.replace(/["\\\n\r]/g, "")),
    fc.constantFrom(
      "192.0.2.66 - - [01/Jan/2020:00:00:00 +0000] ",
      "- [192.0.2.66] - ",
      "192.0.2.66, ",
      "x 192.0.2.66",
      "x 192.0.2.66 -",
    ),
  );
  await fc.assert(
    fc.property(word, word, word, (user, target, agent) => {
      const line = `203.0.113.9 - ${user || "-"} [17/Dec/2025:09:03:01 +0000] "GET /${target} HTTP/1.1" 200 12 "-" "${agent}"`;
      for (const { client, at } of listEntries(new LineReader().read(line))) {
        expect([client, at]).toEqual(["203.0.113.9", Date.parse("2025-12-17T09:03:01Z")]);
      }
    }),
    { seed: 1, numRuns: cases(2_000) },
  );
});

test("splitRow returns the original cells of a quoted row", async () => {
  const cell = fc.string().map((text) => text.replace(/[\r\n]/g, ""));
  await fc.assert(
    fc.property(
      fc.array(cell, { minLength: 1 }),
      fc.constantFrom(",", ";", "\t", "|"),
      (cells, separator) => {
        const row = cells.map((text) => `"${text.replaceAll('"', '""')}"`).join(separator);
        expect(splitRow(row, separator)).toEqual(cells);
      },
    ),
    { seed: 1, numRuns: cases(1_000) },
  );
});

/** Parses the timestamps of log lines. */
import { expect, test } from "vitest";
import { parseEnd } from "../../../../../../cli/operate/import/values.ts";
import { parseDateTime } from "../../../../../../cli/terminal/dates.ts";
import {
  createCommonTimeParser,
  parseEpoch,
  parseLoggedTime,
} from "../../../../../../cli/traffic/logs/fields/log-time.ts";

const AT = Date.parse("2025-12-17T09:03:01Z");

test("timestamps are parsed in every supported format, and impossible dates are rejected", () => {
  expect(parseLoggedTime("2025-12-17T10:03:01.5+01:00")).toEqual({ at: AT + 500, wholeSecond: false });
  expect(parseLoggedTime("2025-12-17 09:03:01")).toEqual({ at: AT, wholeSecond: true });
  expect(parseLoggedTime("17/Dec/2025:09:03:01")).toEqual({ at: AT, wholeSecond: true });
  expect(parseDateTime("2025-12-17")?.dayFirst).toBe(Date.parse("2025-12-17T00:00:00Z"));
  for (const text of [
    "",
    "yesterday",
    "2025-02-29",
    "32/Dec/2025:09:03:01",
    "17/ecJ/2025:09:03:01",
    "2025-12-17T25:00:00Z",
  ]) {
    expect(parseDateTime(text)).toBeUndefined();
  }
  for (const value of [AT / 1e3, AT, AT * 1e3]) {
    expect(parseEpoch(value)?.at).toBe(AT);
  }
  expect(parseEpoch(12)).toBeUndefined();
});

test("the fast parser of common log timestamps agrees with the general one", () => {
  const parse = createCommonTimeParser();
  for (const date of ["17/Dec/2025", "29/Feb/2024", "29/Feb/2025", "17/Foo/2025"]) {
    for (const zone of ["+0000", "-0830", "+0000", "UTC"]) {
      for (const clock of ["00:00:00", "09:03:01", "23:59:59", "24:00:00", "10:60:00", "10:00:00.5"]) {
        const stamp = `${date}:${clock} ${zone}`;
        expect(parse(stamp), stamp).toEqual(parseLoggedTime(stamp));
      }
    }
  }
});

test.each(["03.11.2026", "3.11.2026,", "2026.11.03", "2026/11/3", "3-Nov-26", "Tuesday, November 3, 2026"])(
  "a log and an import read the date %s alike",
  (date) => {
    const text = `${date} 09:03:01`;
    expect(parseEnd(text)).toBe("2026-11-03T09:03:01.000Z");
    expect(parseLoggedTime(text)).toEqual({ at: Date.parse("2026-11-03T09:03:01Z"), wholeSecond: true });
  },
);

test.each([
  "03/Nov/2026:10:03:01 +0100",
  "Nov 3, 2026 @ 09:03:01",
  "2026-11-03 10:03:01+01",
  "Tue, 03 Nov 2026 04:03:01 GMT-0500",
  "3 Nov 2026 9:03:01\u202fAM",
])("a log and an import read the time %s alike", (text) => {
  expect(parseEnd(text)).toBe("2026-11-03T09:03:01.000Z");
  expect(parseLoggedTime(text)).toEqual({ at: Date.parse("2026-11-03T09:03:01Z"), wholeSecond: true });
});

test.each([
  ["31.11.2026 09:03:01", "an invalid timestamp"],
  ["03.11.2026 09:03", "without seconds"],
  ["03.11.26 09:03:01", "ambiguous"],
  ["13/13/2026 09:03:01", "an invalid timestamp"],
])("%s is refused: %s", (text, reason) => {
  expect(parseLoggedTime(text)).toContain(reason);
});

/** Keys come from clients, so the usage CSV must be harmless in a spreadsheet and in a terminal. */
import { parse } from "csv-parse/sync";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { toCsv } from "../../../../../plugins/api/monitoring/usage-csv.ts";

const formatRow = (key: string): string =>
  toCsv({ differs: [], usage: [{ key, hash: "h", from: "2026-12-01", allowed: 1, rejected: 0 }] }).split(
    "\r\n",
  )[1] as string;

it.each([
  ["key=ann", "key=ann"],
  ["key=a;b", '"key=a;b"'],
  ["key=a;=1+1;", `"key=a;'=1+1;"`],
  ["=1+1", "'=1+1"],
  ["key=a\t=1+1", "key=a\\u0009=1+1"],
  ["key=\u202efdp.exe", "key=\\u202efdp.exe"],
  ["key=a\r\n\u001b[2J\u0085\u2028", "key=a\\u000d\\u000a\\u001b[2J\\u0085\\u2028"],
  ["key=שלום Zoë", "key=שלום Zoë"],
])("writes the key %j as %j", (key, cell) => {
  expect(formatRow(key)).toBe(`${cell},2026-12-01,1,0,0,false,h,,,,,false`);
});

it("has no formula cell, whichever separator a spreadsheet expects", async () => {
  const keys = fc.string({ unit: fc.constantFrom(...'=+-@;,"\t\r\n a1') });
  await fc.assert(
    fc.property(keys, (key) => {
      const row = formatRow(key);
      const [cells] = parse(row) as [string[]];
      expect(cells).toHaveLength(12);
      // A spreadsheet that expects another separator finds the quotes malformed, and may ignore them.
      for (const cell of [...cells, ...row.split(";"), ...row.split("\t")]) {
        expect(cell).not.toMatch(/^[ "]*[=+\-@]/);
      }
    }),
    { numRuns: 1_000 },
  );
});

it("shows in each row whether the report is incomplete", () => {
  const usage = ["2026-11", "2026-12"].map((from) => ({
    key: "k",
    hash: "h",
    from,
    allowed: 1,
    rejected: 0,
  }));
  expect(toCsv({ usage, pending: 3, differs: ["2026-12"] })).toBe(
    "key,from,admitted,denied,pending,differs,hash,refunded,prepaid,overage,billable,incomplete\r\nk,2026-11,1,0,3,false,h,,,,,false\r\nk,2026-12,1,0,3,true,h,,,,,false\r\n",
  );
  expect(toCsv({ usage, differs: null })).toContain("k,2026-12,1,0,0,unknown");
  expect(toCsv({ usage, differs: [], incomplete: "too many clients" })).toMatch(/,true\r\n.*,true\r\n$/);
});

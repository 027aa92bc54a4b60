/** Usage queries, and the name of a collector. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { expect, it, vi } from "vitest";
import { parsePeriod } from "../../plugins/api/monitoring/usage.ts";
import { Collector } from "../../plugins/usage/collector.ts";
import { HOUR_MS } from "../../plugins/usage/logic/parts.ts";
import { fetchUsageReport } from "../../plugins/usage/report.ts";

it("if the collectors kept different clients in an overflowing hour, the report uses the one with the higher total", async () => {
  const hour = 495_000;
  const rows = {
    a: [
      ["k1", hour, 5, 0, null],
      ["new-1", hour, 1, 0, null],
      ["others", hour, 9, 0, null],
      ["k1", hour + 1, 2, 0, null],
    ],
    b: [
      ["k1", hour, 5, 0, null],
      ["new-2", hour, 1, 0, null],
      ["others", hour, 9, 0, null],
      ["k1", hour + 1, 2, 0, null],
    ],
  };
  const query = async (rowsByCollector: Record<string, readonly unknown[]>) => {
    const getByName = (name: string) => ({
      usage: () => Promise.resolve({ rows: rowsByCollector[name.split(":")[1] ?? ""], pending: 0 }),
    });
    const period = { from: hour, to: hour + 2, by: "hour" } as const;
    const { usage, differs } = await fetchUsageReport({ KEY_OWNER: { getByName } } as never, "api", period);
    return [usage.map(({ key, allowed }) => `${key} ${allowed}`).sort(), differs?.length];
  };
  expect(await query(rows)).toEqual([["k1 2", "k1 5", "new-1 1", "others 9"], 0]);
  const late = { ...rows, a: rows.a.slice(1) };
  expect(await query(late)).toEqual([["k1 2", "k1 5", "new-2 1", "others 9"], 1]);
});

it("a four-digit date is a year instead of a Unix time, and Unix time in seconds is refused", () => {
  const now = new Date();
  const year = now.getUTCFullYear();
  const inputs = [String(year), `${year}-01-01`, String(Date.UTC(year, 0))];
  const expected = Date.UTC(year, 0) / HOUR_MS;
  expect(inputs.map((from) => parsePeriod({ from }).from)).toEqual([expected, expected, expected]);
  expect(() => parsePeriod({ from: String(Math.floor(now.getTime() / 1_000)) })).toThrow("2026-12-01");
});

it("a collector that is addressed by id refuses usage", async () => {
  const log = vi.spyOn(console, "error").mockImplementation(() => {});
  const id = env.KEY_OWNER.idFromName("usage:a:nameless").toString();
  const error: unknown = await env.KEY_OWNER.get(env.KEY_OWNER.idFromString(id))
    .used("[]")
    .then(String, ({ message }) => message);
  expect(error).toContain("must be addressed by name");
  expect(log).toHaveBeenCalledOnce();
});

it("a report by day adds up the hours that only one collector has", async () => {
  const from = (Math.floor(Date.now() / HOUR_MS / 24) - 5) * 24;
  for (const [index, id] of ["a", "b"].entries()) {
    await runInDurableObject(env.KEY_OWNER.getByName(`usage:${id}:missed`), (_object, { storage }) => {
      const collector = new Collector(storage.sql);
      collector.ingest([{ source: id, seq: 1, hour: from + index, rows: [["k1", 100, 0]] }], from + index);
      collector.flush(from + 4 * 24);
    });
  }
  const report = await fetchUsageReport(env as never, "missed", { from, to: from + 24, by: "day" });
  expect(report).toMatchObject({ usage: [{ allowed: 200 }], differs: [report.from] });
});

it("a collector that is almost full gives up the clients of its oldest day, and reports say so", async () => {
  const from = (Math.floor(Date.now() / HOUR_MS / 24) - 9) * 24;
  await runInDurableObject(env.KEY_OWNER.getByName("usage:a:full"), (_object, { storage: { sql } }) => {
    const database = { exec: sql.exec.bind(sql), databaseSize: sql.databaseSize };
    const overflows: number[] = [];
    const collector = new Collector(database, (day) => overflows.push(24 * day));
    const rows = [
      ["k1", 100, 1],
      ["k2", 10, 0],
    ] as const;
    for (const [index, hour] of [from, from + 1, from + 24].entries()) {
      collector.ingest([{ source: "a", seq: index + 1, hour, rows }], hour);
    }
    const listLacking = () =>
      [from, from + 24].map((at) => collector.mayLackUsage({ from: at, to: at + 24, by: "hour", key: "k1" }));
    collector.flush(from + 9 * 24);
    expect(listLacking()).toEqual([false, false]);

    database.databaseSize = 9_100_000_000;
    collector.flush(from + 9 * 24);
    expect(listLacking()).toEqual([true, false]);
    expect(overflows).toEqual([from]);
    expect(collector.read({ from, to: from + 48, by: "day" })).toEqual([
      ["others", from, 220, 2, null, undefined],
      ["k1", from + 24, 100, 1, null, undefined],
      ["k2", from + 24, 10, 0, null, undefined],
    ]);
  });
});

it("a collector lists only the oldest owners that hold usage, and counts all of them", async () => {
  await runInDurableObject(env.KEY_OWNER.getByName("usage:a:holders"), (_object, { storage }) => {
    const collector = new Collector(storage.sql);
    for (const at of [3, 1, 2, 9]) {
      const names = { key: `k${at}`, label: null, owner: "owner", account: "account" };
      collector.ingestHeld({ ...names, version: at, at, isOpen: true, entries: [] });
    }
    expect(collector.holders.listBefore(5, { from: 0, to: 1, by: "hour" }, 2)).toMatchObject([
      3,
      [{ key: "k1" }, { key: "k2" }],
    ]);
  });
});

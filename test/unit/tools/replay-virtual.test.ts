import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { formatReport } from "../../../loadtest/replay/format.ts";
import { readOptions } from "../../../loadtest/replay/options.ts";
import { replay } from "../../../loadtest/replay/replay.ts";
import type { Report } from "../../../loadtest/replay/report.ts";
import { type Sweep, sweepVirtual } from "../../../loadtest/replay/sweep.ts";
import { formatSweep } from "../../../loadtest/replay/table.ts";
import { jsonOf } from "../../../package/cli/json.ts";
import { cityOf } from "../../../shared/places/cities.ts";
import { greatCircleKm } from "../../../shared/places/distance.ts";

let folder = "";
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "onecount-virtual-"));
});
afterAll(() => rm(folder, { recursive: true }));

const NOON = Date.parse("2026-01-12T12:00:00Z");

/** A line for each of these times, in ms after noon. */
const requests = (times: readonly number[], client = "203.0.113.9", target = "/"): string =>
  times
    .map((at) =>
      JSON.stringify({
        ts: new Date(NOON + at).toISOString(),
        ip: client,
        method: "GET",
        path: target,
      }),
    )
    .join("\n")
    .concat("\n");

const every = (pauseMs: number, count: number): readonly number[] =>
  Array.from({ length: count }, (_, index) => index * pauseMs);

const rule = (fields: string): string =>
  `[[vars.RULES]]\nname = "all"\nalign = "clock"\nalgorithm = "fixed-window"\nlease = 0\ngrace = 0\n${fields}\n`;

async function commandLine(log: string, rules: string, options: readonly string[]): Promise<string[]> {
  const [logPath, rulesPath] = [join(folder, "log"), join(folder, "rules.toml")];
  await Promise.all([writeFile(logPath, log), writeFile(rulesPath, rules)]);
  return [logPath, "--virtual", "--rules", rulesPath, ...options];
}

async function run(log: string, rules: string, ...options: string[]): Promise<Report> {
  const wish = readOptions(await commandLine(log, rules, options));
  return replay(wish, new AbortController().signal);
}

async function sweep(log: string, rules: string, ...options: string[]): Promise<Sweep> {
  const wish = readOptions(await commandLine(log, rules, options));
  if (wish.sweep === undefined) throw new Error("the options ask for no sweep");
  return sweepVirtual(wish, wish.sweep, new AbortController().signal);
}

const counting = (report: Report, name: string) => report.compared?.find((one) => one.name === name);

describe("a replay in virtual time", { concurrent: false }, () => {
  test("of five requests at one POP does and costs what can be worked out by hand", async () => {
    const report = await run(
      requests(every(2_000, 5)),
      rule('limit = 3\nwindow = "1h"\nthreshold = 2'),
      "--pops",
      "LHR",
    );
    // Credit for one; the second claims, the third takes the last. The first denial is the owner's,
    // so that everybody hears of it; the POP denies the other itself.
    expect(report.decisions.map(({ decision, requests: count }) => [decision, count])).toEqual([
      ["credit", 1],
      ["owner", 3],
      ["blocked", 1],
    ]);
    expect(report.rules).toEqual([
      expect.objectContaining({
        requests: 5,
        admitted: 3,
        denied: 2,
        waited: 3,
        claims: 1,
        excess: 0,
        falseDenials: 0,
        admittedPerWindowMax: 3,
        bound: 3,
      }),
    ]);
    const onecount = counting(report, "onecount");
    expect(onecount).toMatchObject({ excess: 0, missing: 0, peak: { admitted: 3, bound: 3 } });
    // The owner grants the second and the third, each with a row, and denies the fourth. Announced to nine hubs: the claim, and
    // that the limit is full. Frames: what was there at the connection, and these two.
    expect(onecount?.messages).toEqual({
      calls: 3,
      asks: 3,
      rowsWritten: 3,
      announcements: 18,
      frames: 3,
      connections: 1,
      opened: 1,
    });
    expect(onecount?.bill.objectRequests).toBeCloseTo(((3 + 18 + 1 + 1) / 5) * 0.15, 9);
    // With the alarm that is set and the row that it deletes.
    expect(onecount?.bill.rowsWritten).toBeCloseTo((3 + 2) / 5, 9);
    // Sydney's hub is the farthest from London: an owner waits for it twice.
    const [london, sydney] = [cityOf("LHR"), cityOf("SYD")];
    if (london === undefined || sydney === undefined) throw new Error("both cities are known");
    const awake = 3 * 0.01 + (2 * (5 + 0.016 * greatCircleKm(london, sydney)) + 18 * 25) / 1_000;
    expect(onecount?.bill.objectDuration).toBeCloseTo((awake / 5) * 0.128 * 12.5, 9);
    expect(onecount?.bill.perMillion).toBeCloseTo(onecount?.bill.total ?? 0, 9);
    expect(counting(report, "forward everything")).toMatchObject({
      excess: 0,
      missing: 0,
      peak: { admitted: 3, bound: 3 },
      messages: { calls: 5, asks: 5, rowsWritten: 3, announcements: 0, connections: 0, opened: 1 },
    });
    expect(counting(report, "per-POP only")).toMatchObject({
      excess: 0,
      peak: { admitted: 3, bound: 3 },
      messages: { calls: 0, rowsWritten: 0 },
      bill: { total: 0 },
    });
  });

  test("shows that POPs which count alone admit the limit each, and that this limiter stays within its bound", async () => {
    const report = await run(
      requests(every(500, 200)),
      rule('limit = 5\nwindow = "1h"\nthreshold = 3'),
      "--spread",
      "4",
    );
    expect(counting(report, "per-POP only")).toMatchObject({
      excess: 15,
      missing: 0,
      peak: { admitted: 20, bound: 20 },
    });
    const onecount = counting(report, "onecount");
    expect(onecount?.peak.bound).toBe(5 + 3 * 2);
    expect(onecount?.peak.admitted).toBe(5 + (onecount?.excess ?? Number.NaN));
    expect(onecount?.excess).toBeLessThanOrEqual(6);
    expect(counting(report, "forward everything")).toMatchObject({ excess: 0, missing: 0 });
  });

  test("counts a request that waited while a window ended in either, and no client beyond the bound for that", async () => {
    // No object lives in South America: it takes 110 ms to ask Miami, so the second one is admitted in the next window.
    const log = requests([59_790, 59_791, 59_990, 59_991, 59_992, 60_200, 60_201]);
    const report = await run(log, rule('limit = 2\nwindow = "1m"\nthreshold = 1'), "--pops", "GRU");
    // An exact count would have admitted two in each.
    expect(report.rules[0]).toMatchObject({
      ...{ admitted: 3, excess: 0, falseDenials: 1 },
      ...{ admittedPerWindowMax: 2, bound: 2 },
    });
  });

  test("has a limiter that forwards everything call an owner for each rule, and write where it admits", async () => {
    const rules = `${rule('limit = 3\nwindow = "1h"')}${rule('limit = 2\nwindow = "1h"').replace("all", "few")}`;
    const forward = counting(await run(requests(every(1_000, 4)), rules), "forward everything");
    expect(forward).toMatchObject({
      excess: 0,
      missing: 0,
      peak: { rule: "few", admitted: 2, bound: 2 },
      messages: { calls: 4 * 2, rowsWritten: 2 * 2, opened: 2 },
    });
  });

  test("takes the whole log unless a part is named, jumps over idle time, and sorts what is not in order", async () => {
    const day = 86_400_000;
    const log = requests([10 * day, 0, 400 * day, 400 * day]);
    const rules = rule('limit = 1\nwindow = "1m"\nthreshold = 1');
    const whole = await run(log, rules);
    expect(whole).toMatchObject({ requests: 4, admitted: 3, denied: 1, keptPace: true, late: { maxMs: 0 } });
    expect(whole.slice).toMatchObject({
      from: "2026-01-12T12:00:00Z",
      open: true,
      spanMs: 400 * day,
      sorted: false,
    });
    expect(whole.run.startedAt).toBe("2026-01-12T12:00:00.000Z");
    expect((await run(log, rules, "--from", "2026-01-13")).requests).toBe(3);
    expect((await run(log, rules, "--from", "2026-01-12", "--for", "20d")).requests).toBe(2);
  });

  test("gives the same report for the same seed to the last byte, and another for another", async () => {
    const log = ["203.0.113.1", "203.0.113.2", "2001:db8::1"]
      .map((client, index) => requests(every(90 + index, 60), client))
      .join("");
    const rules = rule('limit = 20\nwindow = "10s"\nthreshold = 4');
    const json = async (seed: string) => jsonOf(await run(log, rules, "--spread", "2", "--seed", seed));
    const first = await json("1");
    expect(await json("1")).toBe(first);
    expect(await json("2")).not.toBe(first);
  });

  test("lets rules in shadow mode count and deny nothing, and requests without a rule pass", async () => {
    const log = requests(every(1_000, 6)) + requests([10_000], "203.0.113.9", "/free");
    const rules = rule('limit = 3\nwindow = "1h"\nthreshold = 2\nmode = "shadow"\nmatch = { path = "/" }');
    for (const written of [rules, `[vars]\nENFORCE = "false"\n${rules.replace("shadow", "enforce")}`]) {
      const report = await run(log, written);
      expect(report).toMatchObject({ requests: 7, admitted: 7, denied: 0 });
      expect(report.rules[0]).not.toHaveProperty("excess");
      expect(counting(report, "onecount")).not.toHaveProperty("excess");
      expect(report.decisions.at(-1)).toMatchObject({ decision: "unlimited", requests: 1 });
    }
  });

  test("has every request keep its isolate's connection to the hub open, also one without a rule", async () => {
    const rules = rule('limit = 3\nwindow = "1h"\nmatch = { path = "/other" }');
    // A connection lasts 26 to 28 s.
    const report = await run(requests([0, 19_000, 60_000]), rules);
    expect(counting(report, "onecount")?.messages).toMatchObject({ calls: 0, connections: 2 });
  });

  test("bills a row and an alarm anew for a client that comes back after its owner forgot it", async () => {
    const minute = 60_000;
    const report = await run(
      requests([0, minute, 9 * minute]),
      rule('limit = 5\nwindow = "1m"\nthreshold = 1'),
    );
    expect(counting(report, "onecount")?.messages).toMatchObject({ calls: 6, opened: 2 });
    expect(counting(report, "forward everything")?.messages).toMatchObject({ calls: 3, opened: 2 });
  });

  test("takes a number of POPs for so many of the built-in cities", async () => {
    const report = await run(requests([0]), rule('limit = 1\nwindow = "1m"'), "--pops", "6");
    expect(new Set(report.run.pops).size).toBe(6);
    expect((await run(requests([0]), rule('limit = 1\nwindow = "1m"'))).run.pops).toEqual([
      "LHR",
      "CDG",
      "CHI",
      "TYO",
    ]);
  });

  test("prints the published report, and with it its tables", async () => {
    const text = formatReport(
      await run(requests(every(2_000, 5)), rule('limit = 3\nwindow = "1h"\nthreshold = 2'), "--pops", "LHR"),
    );
    expect(text).toMatch(/^all \(3 per 1h\) would deny 1 client, 2 of 5 requests\n/);
    expect(text).toContain("cluster  LHR, in virtual time, spread 1, seed 1\nanswers  3 admitted, 2 denied");
    expect(text).not.toContain("sent     ");
    expect(text).toContain(`
counting            excess  missing  peak of bound    calls     asks   rows  announced  frames  watches  $ per million
onecount                 0        0         3 of 3    600.0    600.0  600.0    3,600.0   600.0    200.0          $2.02
forward everything       0        0         3 of 3  1,000.0  1,000.0  600.0        0.0     0.0      0.0          $1.20
per-POP only             0        0         3 of 3      0.0      0.0    0.0        0.0     0.0      0.0          $0.00
`);
  });
});

describe("a table of thresholds and spreads", { concurrent: false }, () => {
  test("has a row for each pair, then the two comparisons, and says which thresholds were clipped", async () => {
    const found = await sweep(
      requests(every(500, 200)),
      rule('limit = 5\nwindow = "1h"\nthreshold = 3'),
      "--thresholds",
      "1,9",
      "--spreads",
      "1,4",
    );
    expect(found.clipped).toEqual([{ rule: "all", limit: 5, below: [9] }]);
    expect(
      found.rows.map(({ threshold, spread, counting: { name, peak } }) => [
        name,
        threshold,
        spread,
        peak.bound,
      ]),
    ).toEqual([
      ["onecount", 1, 1, 5],
      ["onecount", 1, 4, 5],
      ["onecount", 9, 1, 5],
      ["onecount", 9, 4, 5 + 3 * 4],
      ["forward everything", undefined, undefined, 5],
      ["per-POP only", undefined, 1, 5],
      ["per-POP only", undefined, 4, 20],
    ]);
    const text = formatSweep(found);
    expect(text).toContain("200 requests of 1 client over LHR CDG CHI TYO in virtual time");
    expect(text).toContain(`
| threshold          | spread | wrong decisions | peak of bound |`);
    expect(text).toContain(`
| per-POP only       | 4      | 15 (+15 −0)     | 20 of 20      | 0.0 %   | 0.0                   | $0.00            |
`);
    expect(text).toContain("Thresholds above the limit of rule all (9) were run as its limit, 5.\n");
  });

  test("has an automatic threshold among the others, which begins as a fixed one for four isolates", async () => {
    const log = requests(every(500, 200));
    const fields = 'limit = 40\nwindow = "1h"\nthreshold = "auto"\nexcess_max = 0.2';
    const found = await sweep(log, rule(fields), "--thresholds", "auto,3", "--spreads", "4");
    const [auto, fixed] = found.rows;
    expect([auto?.threshold, fixed?.threshold]).toEqual(["auto", 3]);
    expect(auto?.counting.peak).toEqual({ rule: "all", admitted: 40, bound: 40 + 3 * 2 });
    expect(auto?.waited).toBe(fixed?.waited);
    expect(formatSweep(found)).toContain("\n| auto               | 4      | ");
  });

  test("has more grace with a higher threshold where the rule leaves that to it", async () => {
    const boundOf = async (grace: string) => {
      const fields = rule('limit = 40\nwindow = "1h"\nthreshold = 1').replace("grace = 0", grace);
      const found = await sweep(requests([0]), fields, "--thresholds", "8", "--spreads", "4");
      return found.rows[0]?.counting.peak.bound;
    };
    expect(await boundOf("grace = 0")).toBe(40 + 3 * 7);
    expect(await boundOf("")).toBe(40 + 3 * (7 + 4));
    expect(await boundOf("grace = 3")).toBe(40 + 3 * (7 + 3));
    expect(await boundOf('grace = "auto"')).toBe(40 + 3 * (7 + 4));
  });
});

/** A collector handles large days in steps. An interruption between any two of them changes no figure. */
import { describe, expect, it } from "vitest";
import { Collector } from "../../../../plugins/usage/collector.ts";
import { HOUR_MS } from "../../../../plugins/usage/logic/parts.ts";
import { runAtOnce } from "../../../../plugins/usage/steps.ts";
import { INTERRUPTIONS, JANUARY, LargeDays, MONTH, NOW, STEP_ROWS, sumByKey, toKey } from "./large-days.ts";

const count = ({ database }: LargeDays, table: string): number =>
  Number(database.exec(`SELECT COUNT(*) AS count FROM ${table}`)[0]?.count);

const sumAll = (sums: Record<string, number>): number =>
  Object.values(sums).reduce((sum, each) => sum + each);

describe("adding days to their month", () => {
  it("takes a step for every few rows", () => {
    expect(new LargeDays(40).work()).toBeGreaterThanOrEqual((2 * 40) / STEP_ROWS);
  });

  it.each(INTERRUPTIONS)("continues after a restart that follows step %i", (steps) => {
    const days = new LargeDays();
    days.work(steps);
    days.restart();
    days.expectExact();
    // The flush takes the place of the step that finds the position again.
    expect(steps + days.work()).toBeLessThan(INTERRUPTIONS.length);
    days.expectFinished();
  });

  it.each(INTERRUPTIONS)("includes late usage and an erasure that follow step %i", (steps) => {
    const days = new LargeDays();
    days.work(steps);
    for (const client of [1, 13, 15]) {
      days.useLate(client);
    }
    days.expectExact();
    days.work(steps);
    days.erase(2);
    days.expectFinished();
  });
});

it.each([0, 1, 2, 3, 4, 5, 6, 7])(
  "a flush after step %i of a report neither hides nor repeats usage",
  (steps) => {
    const days = new LargeDays();
    days.use(JANUARY + 24 + 9, [0, 5, 13, 20]);
    const scan = days.collector.scan(MONTH);
    for (let step = 0; step < steps; step += 1) {
      expect(scan.next().done).toBe(false);
    }
    days.work();
    expect(sumByKey(runAtOnce(scan).rows)).toEqual(days.expected);
  },
);

it("checksums that are computed in steps are not stored if the day changes meanwhile", () => {
  const days = new LargeDays();
  days.work();
  days.database.exec("DELETE FROM usage_checksums");
  const scan = days.collector.scan(MONTH);
  scan.next();
  days.useLate(1);
  runAtOnce(scan);
  days.expectExact();
  expect(count(days, "usage_checksums")).toBe(2);
});

it("expired days are deleted a few rows at a time", () => {
  const days = new LargeDays();
  days.work();
  days.work(0, NOW + 400 * 24);
  expect(count(days, "usage")).toBe(2 * 14 - STEP_ROWS);
  days.restart();
  days.work(100, NOW + 400 * 24);
  expect(days.collector.flush(NOW + 400 * 24)).toBe(false);
});

it("expired final results are deleted a few rows at a time, and the others stay", () => {
  const days = new LargeDays();
  for (let client = 0; client < 10; client += 1) {
    for (const start of [0, NOW * HOUR_MS]) {
      const result = { start, end: start + 1, allowed: 1, rejected: 0, carried: 0 };
      days.collector.finalUsage.add([toKey(client)], result);
    }
  }
  const sizes = Array.from(days.collector.deleteExpired(NOW), () => count(days, "usage_final"));
  expect(sizes).toEqual([18, 16, 14, 12, 10]);
});

it("a full collector gives up a few clients at a time, and keeps the total", () => {
  const days = new LargeDays();
  days.work();
  const exec = days.database.exec.bind(days.database);
  days.collector = new Collector({ exec, databaseSize: 9_100_000_000 }, undefined, STEP_ROWS);

  const sizes = [0, 0, 100].map((steps) => {
    days.work(steps);
    expect(sumAll(sumByKey(days.collector.read({ ...MONTH, by: "day" })))).toBe(sumAll(days.expected));
    return count(days, "usage");
  });
  expect(sizes).toEqual([29 - STEP_ROWS, 29 - 2 * STEP_ROWS, 2]);
});

/** `limiter.usage` with `by` returns the figures of each interval, in one query. */
import { expect, it } from "vitest";
import type { UsageInterval } from "../../../presets/library.ts";
import { DAY, HOUR, MINUTE } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const { at, getSite, advance } = deployForEachTest({
  rules: { api: { match: false, limit: 1_000, window: "month", usage: true } },
  start: "2027-01-01",
});
const { code, binding, client } = at("LHR");

const anchor = "2026-12-30T09:30Z";

/** Sends each cost at its time. */
async function spend(requests: Record<string, number>, options: object = {}): Promise<void> {
  for (const [time, cost] of Object.entries(requests)) {
    await getSite().advanceTo(time);
    await code("limit", "api", "ann", { cost, ...options });
  }
  await advance(2 * MINUTE);
}

const format = (time: number): string => new Date(time).toISOString().slice(5, 16);
const describeIntervals = (intervals: readonly UsageInterval[]): string[] =>
  intervals.map(({ start, end, allowed }) => `${format(start)} to ${format(end)}: ${allowed}`);

it("lists each day so far in order, with zeros for a day without usage", async () => {
  await spend({
    "2027-01-01T10:00Z": 5,
    "2027-01-01T23:30Z": 2,
    "2027-01-03T00:10Z": 990,
    "2027-01-03T08:00Z": 9,
  });
  const start = Date.parse("2027-01-01");
  expect(await code("usage", "api", "ann", { by: "day" })).toMatchObject({
    allowed: 997,
    rejected: 9,
    breakdown: [
      { start, end: start + DAY, allowed: 7, rejected: 0 },
      { start: start + DAY, allowed: 0, rejected: 0 },
      { start: start + 2 * DAY, end: start + 3 * DAY, allowed: 990, rejected: 9 },
    ],
  });
  expect(await code("usage", "api", "ann")).not.toHaveProperty("breakdown");
});

it.each(["hour", "day", "month", "period"] as const)("by %s has the rows of the HTTP API", async (by) => {
  await spend({ "2027-01-01T10:00Z": 5, "2027-01-01T23:30Z": 2, "2027-02-03T00:10Z": 4 });
  const query = { from: "2027-01-01", to: "2027-03-01", by };
  const { breakdown } = await code("usage", "api", "ann", query);
  const rows = (breakdown as UsageInterval[])
    .filter(({ allowed }) => allowed > 0)
    .map(({ start, allowed }) => ({ from: new Date(start).toISOString().replace(".000", ""), allowed }));

  expect(rows).toHaveLength(by === "hour" ? 3 : 2);
  expect(await client.usage({ rule: "api", key: "ann", ...query })).toMatchObject({ usage: rows });
  expect(await binding("usage", { rule: "api", key: "ann", ...query })).toMatchObject({ usage: rows });
});

it("splits the billing day at an anchor within an hour, also after the period is final", async () => {
  await spend({ "2027-01-30T09:10Z": 1, "2027-01-30T09:40Z": 10, "2027-01-31T12:00Z": 100 }, { anchor });
  const read = (options: object) => code("usage", "api", "ann", { anchor, ...options });

  expect(describeIntervals((await read({ by: "day" })).breakdown)).toEqual([
    "01-30T09:30 to 01-31T00:00: 10",
    "01-31T00:00 to 02-01T00:00: 100",
  ]);
  for (const _ of [1, 2]) {
    const { final, allowed, breakdown } = await read({ by: "day", at: "2027-01-15" });
    expect([final, allowed, describeIntervals(breakdown).at(-1)]).toEqual([
      true,
      1,
      "01-30T00:00 to 01-30T09:30: 1",
    ]);
  }
  const periods = await read({ by: "period", from: anchor, to: "2027-12-30T09:30Z" });
  expect(describeIntervals(periods.breakdown)).toEqual([
    "12-30T09:30 to 01-30T09:30: 1",
    "01-30T09:30 to 02-28T09:30: 110",
  ]);
});

it("a month by day takes as many calls as its total", async () => {
  await spend({ "2027-01-01T10:00Z": 5, "2027-01-28T10:00Z": 5 });
  const countCalls = async (options: object): Promise<number> => {
    await advance(HOUR);
    const before = getSite().network.calls({ from: "isolate" }).length;
    expect(await code("usage", "api", "ann", options)).toMatchObject({ allowed: 10 });
    return getSite().network.calls({ from: "isolate" }).length - before;
  };
  expect(await countCalls({ by: "day" })).toBe(await countCalls({}));
});

it("returns no interval of the future, however far the report reaches", async () => {
  await advance(MINUTE);
  expect(
    (await code("usage", "api", "ann", { by: "hour", from: "2027-01-01", to: "2199-01-01" })).breakdown,
  ).toHaveLength(1);
  expect((await code("usage", "api", "ann", { by: "day", at: "2027-06-01" })).breakdown).toEqual([]);
});

it.each(["week", "", null, 1])("refuses by: %j", async (by) => {
  expect(await code("usage", "api", "ann", { by })).toEqual({
    code: "invalid-argument",
    message: expect.stringContaining('by: expected "hour", "day", "month" or "period"'),
  });
});

/** The dashboard combines the reports of all regional hubs into one view. */
import { describe, expect, it } from "vitest";
import type { Counts, LiveRule } from "../../../../../plugins/api/logic/dashboard-stream.ts";
import { GlobalView } from "../../../../../plugins/dashboard/logic/global-view.ts";
import { REGIONS, type Region } from "../../../../../shared/places/region.ts";
import type { ManualChangeView } from "../../../../../shared/protocol/manual-change.ts";
import type { EpochMs } from "../../../../../shared/time.ts";

const T0 = Date.UTC(2026, 11, 24);
const rules = [
  { version: "a", name: "search" },
  // The previous version of the same rule.
  { version: "b", name: "search" },
] as unknown as readonly LiveRule[];

/** @param denied the cumulative number of rejections for each rule version */
const createCounts = (region: Region, at: number, denied: Readonly<Record<string, number>>): Counts => ({
  kind: "counts",
  minutes: [],
  region,
  at: T0 + at,
  pops: [
    {
      pop: "LHR",
      isolates: 1,
      unlimited: 0,
      rules: Object.fromEntries(
        Object.entries(denied).map(([version, sum]) => [version, [sum, 99, 0, 9, 0, 0, 0, 0]]),
      ),
    },
  ],
});

describe("the rate of rejections", () => {
  it("is unknown until the isolates' earlier counts have arrived, and then is the current rate", () => {
    const view = new GlobalView();
    view.onMessage({ kind: "hello", mayChange: true, now: T0, pop: "LHR", rules });
    // One region rejects 10 per second under the new version, and another 5 under the old one. Of the 1,000 earlier
    // rejections, 400 are reported late.
    for (let second = 0; second <= 10; second += 1) {
      const late = second < 2 ? 0 : 400;
      view.onMessage(createCounts("weur", 1_000 * second, { a: 600 + late + 10 * second, b: 50 }));
      view.onMessage(createCounts("enam", 1_000 * second, { b: 5 * second }));
      const { deniedPerSecond } = view.getTotals(T0 + 1_000 * second);
      if (second < 5) {
        expect(deniedPerSecond).toBeUndefined();
      } else {
        expect(deniedPerSecond).toBeCloseTo(15, 5);
      }
    }
    expect(view.getTotals(T0 + 16_000).deniedPerSecond).toBe(0);
  });

  it("stays correct when the stream reconnects", () => {
    const view = new GlobalView();
    for (let second = 0; second <= 20; second += 1) {
      if (second % 10 === 0) {
        view.onMessage({ kind: "hello", mayChange: true, now: T0 + 1_000 * second, pop: "LHR", rules });
      }
      view.onMessage(createCounts("weur", 1_000 * second, { a: 10 * second }));
    }
    expect(view.getTotals(T0 + 20_000).deniedBy).toEqual(new Map([["search", 10]]));
  });
});

it("lists the regions that have not reported their limited clients", () => {
  const view = new GlobalView();
  const empty = { kind: "roster", texts: [""], hashes: [], numbers: [] } as const;
  const reported = { ...empty, texts: [...empty.texts], hashes: [], numbers: [], at: T0 } as const;
  for (const region of REGIONS.slice(1)) {
    view.onMessage({ ...reported, region } as never);
  }
  expect(view.getTotals(T0).missing).toEqual([REGIONS[0]]);
  view.onMessage({ kind: "silent", at: T0, region: REGIONS[1] as Region });
  expect(view.getTotals(T0).missing).toEqual(REGIONS.slice(0, 2));
});

it("counts limited clients only under the current rule versions, because a changed rule resets its counters", () => {
  const view = new GlobalView();
  const hashes = ["1", "2", "3"].map((digit) => digit.repeat(32));
  // All three clients are limited for an hour.
  const numbers = [1, 2, 3].flatMap((id) => [id, 0, 0, 3_600_000, 0, 1, 0, id, 0, 0, 0, 0]);
  view.onMessage({ kind: "hello", mayChange: true, now: T0, pop: "LHR", rules });
  view.onMessage({
    kind: "roster",
    region: "weur",
    at: T0 as EpochMs,
    texts: ["", "a", "b", "z"],
    hashes,
    numbers,
  });
  expect(view.getTotals(T0)).toMatchObject({ clients: 2, rules: [{ rule: "search", clients: 2 }] });
  expect(view.listSimilarHashes({ rule: "search", common: {} }, T0)).toEqual(hashes.slice(0, 2));
  expect(hashes.map((hash) => view.isLimited(hash, T0))).toEqual([true, true, false]);
  view.onMessage({ kind: "hello", mayChange: true, now: T0, pop: "LHR", rules: rules.slice(0, 1) });
  expect(view.getTotals(T0).clients).toBe(1);

  // After a pause, only the new stream's sets count.
  view.onMessage({ kind: "hello", mayChange: true, now: T0 + 120_000, pop: "LHR", rules });
  expect(view.getTotals(T0).clients).toBe(0);
});

describe("the list of active manual changes", () => {
  const createChange = (
    what: string,
    at: number,
    fields: Partial<ManualChangeView> = {},
  ): ManualChangeView => ({
    at: T0 + at,
    by: "25bf8e1a",
    what,
    rule: "api",
    hash: "5f",
    key: "header:x-api-key=ac*",
    ...fields,
  });
  const createView = (changes: Partial<Record<Region, readonly ManualChangeView[]>>): GlobalView => {
    const view = new GlobalView();
    for (const [region, reported] of Object.entries(changes) as [Region, readonly ManualChangeView[]][]) {
      view.onMessage({
        kind: "limited",
        ruleChanges: [],
        shedding: [],
        at: T0,
        region,
        clients: [],
        adrift: [],
        changes: reported,
      });
    }
    return view;
  };

  it("has the latest change for each client, whichever region reported it", () => {
    const view = createView({
      weur: [
        createChange("override", 1, { seconds: 60, limit: 400 }),
        createChange("block", 2, { seconds: 60 }),
      ],
      enam: [createChange("unblock", 3), createChange("override", 0, { seconds: 60, limit: 200 })],
    });
    expect(view.listActiveChanges(T0 + 10)).toMatchObject([
      { what: "override", rule: "api", hash: "5f", limit: 400, until: T0 + 60_001 },
    ]);
    expect(view.listActiveChanges(T0 + 60_001)).toEqual([]);
  });

  it("shows the dashboard's own change before a hub reports it, and only once afterwards", () => {
    const group = { hash: JSON.stringify({ path: "GET /search" }), key: "", seconds: 3_600, clients: 200 };
    const view = createView({ weur: [] });
    view.addOwnChange(createChange("block", 900, group), T0);
    expect(view.listActiveChanges(T0 + 1_000)).toMatchObject([{ clients: 200 }]);
    const report = {
      kind: "limited",
      ruleChanges: [],
      shedding: [],
      region: "weur",
      clients: [],
      adrift: [],
    } as const;
    view.onMessage({ ...report, at: T0 + 1_500, changes: [createChange("block", 500, group)] });
    expect(view.listActiveChanges(T0 + 2_000)).toMatchObject([{ clients: 200, at: T0 + 500 }]);
  });

  it("has one entry for a group that was banned in several calls, with the total number of clients", () => {
    const common = { path: "GET /search" };
    const group = { hash: JSON.stringify(common), key: "", seconds: 3_600 };
    const view = createView({
      weur: [0, 1_000, 2_000].map((at) => createChange("block", at, { ...group, clients: 200 })),
    });
    expect(view.listActiveChanges(T0 + 10_000)).toMatchObject([{ rule: "api", common, clients: 600 }]);
  });
});

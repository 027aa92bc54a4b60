/** Applies the messages of the live stream to the dashboard's state. */
import { describe, expect, it } from "vitest";
import type {
  Counts,
  Keys,
  LiveAnnouncement,
  LiveRule,
} from "../../../../../../plugins/api/logic/dashboard-stream.ts";
import type { SelectedClient } from "../../../../../../plugins/dashboard/page/clients/selected-client.ts";
import { buildOverview } from "../../../../../../plugins/dashboard/page/snapshot.ts";
import { createState, type State } from "../../../../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../../../../plugins/dashboard/page/stream/state-updates.ts";
import { SERIES_SECONDS } from "../../../../../../plugins/dashboard/page/traffic/series.ts";
import type { KeyCount } from "../../../../../../plugins/metrics/logic/messages.ts";

const NOW = 1_700_000_000_000;
const HASH = "0123456789abcdef0123456789abcdef";
const rule = (name: string, version: string): LiveRule => ({
  name,
  version,
  limit: 10,
  windowMs: 60_000,
  threshold: 4,
  algorithm: "fixed-window",
  mode: "enforce",
  guarantee: "at most 10",
  onFailure: "local",
});
const createAnnouncement = (fields: Partial<LiveAnnouncement> = {}): LiveAnnouncement => ({
  rule: "v1",
  key: "ip=203.0.113.9",
  hash: HASH,
  epoch: 1,
  version: 1,
  claimedBy: "LHR",
  claimedUntil: NOW + 60_000,
  blockedUntil: null,
  released: false,
  ...fields,
});
const count = (pop: string, fields: Partial<KeyCount> = {}): KeyCount => ({
  pop,
  source: pop,
  rule: "v1",
  key: "ip=203.0.113.9",
  hash: null,
  window: 7,
  used: 1,
  claimed: false,
  blockedUntil: null,
  blockedSince: null,
  ...fields,
});
const keys = (region: Keys["region"], ...all: KeyCount[]): Keys => ({
  kind: "keys",
  at: NOW,
  region,
  keys: all,
});
const counts = (at: number, pops: Readonly<Record<string, readonly number[]>>): Counts => ({
  kind: "counts",
  minutes: [],
  at,
  region: "weur",
  pops: Object.entries(pops).map(([pop, numbers]) => ({
    pop,
    isolates: 1,
    rules: { v1: numbers },
    unlimited: 0,
  })),
});

function createConnectedState(): State {
  const state = createState();
  applyMessage(state, {
    kind: "hello",
    mayChange: true,
    now: NOW,
    pop: "LHR",
    rules: [rule("slide", "v1"), rule("site", "v2")],
  });
  return state;
}
const announce = (state: State, standing: boolean, ...all: LiveAnnouncement[]): readonly LiveAnnouncement[] =>
  applyMessage(state, { kind: "news", at: NOW, standing, news: all });

describe("announcements", () => {
  it("count as new once, however many regions send them, and never if they are part of the initial snapshot", () => {
    const state = createConnectedState();
    expect(announce(state, true, createAnnouncement())).toEqual([]);
    expect(announce(state, false, createAnnouncement({ version: 2 }))).toHaveLength(1);
    expect(announce(state, false, createAnnouncement({ version: 2 }))).toEqual([]);
    expect(announce(state, false, createAnnouncement({ version: 1 }))).toEqual([]);
    expect(state.announcements).toBe(1);
  });

  it("with a higher epoch replace those with a higher version", () => {
    const state = createConnectedState();
    announce(state, true, createAnnouncement({ version: 9 }));
    expect(announce(state, false, createAnnouncement({ epoch: 2, version: 1 }))).toHaveLength(1);
    expect(announce(state, false, createAnnouncement({ epoch: 1, version: 10 }))).toEqual([]);
  });

  it("are removed when they expire, and the oldest are evicted when there are too many", () => {
    const state = createConnectedState();
    const many = Array.from({ length: 6_000 }, (_, index) =>
      createAnnouncement({ hash: String(index).padStart(32, "0") }),
    );
    announce(state, true, ...many);
    expect(state.claims.size).toBe(5_000);
    expect(state.claims.has(`v1 ${"5999".padStart(32, "0")}`)).toBe(true);
    applyMessage(state, { kind: "beat", at: NOW + 60_000 });
    announce(state, true, createAnnouncement({ claimedUntil: NOW + 90_000 }));
    expect(state.claims.size).toBe(1);
  });

  it("are cleared when the stream reconnects", () => {
    const state = createConnectedState();
    announce(state, true, createAnnouncement());
    applyMessage(state, { kind: "hello", mayChange: true, now: NOW, pop: "CDG", rules: [] });
    expect([state.claims.size, state.pop]).toEqual([0, "CDG"]);
  });
});

it("a backfilled minute is spread evenly over its seconds", () => {
  const state = createConnectedState();
  applyMessage(state, counts(NOW, {}));
  state.series.backfill(NOW - 60_000, NOW, [120, 0, 0, 0, 0]);
  expect(state.series.getTotals(10).all).toBe(20);
});

describe("a region", () => {
  it("is marked as silent until its next message arrives", () => {
    const state = createConnectedState();
    applyMessage(state, { kind: "silent", at: NOW, region: "weur" });
    expect([...state.silent.keys()]).toEqual(["weur"]);
    applyMessage(state, counts(NOW, {}));
    expect(state.silent.size).toBe(0);
  });
});

describe("requests per second", () => {
  const seconds = (state: State, decision: number): readonly number[] =>
    (state.series.getColumns().byDecision[decision] ?? []).filter((value) => value > 0);

  it("drop to zero when the reports stop", () => {
    const state = createConnectedState();
    applyMessage(state, counts(NOW, { LHR: [0, 100, 0, 0, 0, 0, 0, 0] }));
    applyMessage(state, counts(NOW + 2_000, { LHR: [0, 120, 0, 0, 0, 0, 0, 0] }));
    const getRates = (now: number) => {
      state.series.advanceTo(now);
      return [state.series.getTotals(5).all, state.series.rates.get("LHR")];
    };
    expect(getRates(NOW + 3_000)).toEqual([20, 10]);
    expect(getRates(NOW + 12_000)).toEqual([0, 0]);
  });

  it("are the increase of the counters, spread over the time between two reports", () => {
    const state = createConnectedState();
    applyMessage(state, counts(NOW, { LHR: [0, 100, 0, 0, 0, 0, 0, 0] }));
    applyMessage(state, counts(NOW + 2_000, { LHR: [0, 120, 0, 0, 6, 0, 0, 0] }));
    applyMessage(state, { ...counts(NOW + 3_000, {}), region: "apac" });
    expect(seconds(state, 0)).toEqual([10, 10]);
    expect(seconds(state, 2)).toEqual([3, 3]);
    expect(state.series.getTotals(5)).toMatchObject({
      all: 26,
      denied: 6,
      byDecision: { credit: 20, blocked: 6 },
    });
    expect(state.series.rates.get("LHR")).toBe(13);
  });

  it("are summed over regions if a POP's isolates report to several hubs", () => {
    const state = createConnectedState();
    // An isolate selects its hub by the location of its first client.
    const countsInAfrica = (at: number, all: number): Counts => ({
      ...counts(at, { LHR: [0, all] }),
      region: "afr",
    });
    for (const message of [counts(NOW, { LHR: [0, 0] }), countsInAfrica(NOW, 0)]) {
      applyMessage(state, message);
    }
    applyMessage(state, counts(NOW + 1_000, { LHR: [0, 100] }));
    applyMessage(state, countsInAfrica(NOW + 1_000, 3));
    expect(state.series.rates.get("LHR")).toBe(103);
    applyMessage(state, counts(NOW + 2_000, { LHR: [0, 150] }));
    expect(state.series.rates.get("LHR")).toBe(53);
  });

  it("exclude a POP's first report, and counters that decrease", () => {
    const state = createConnectedState();
    applyMessage(state, counts(NOW, { LHR: [0, 100, 0, 0, 0, 0, 0, 0] }));
    applyMessage(
      state,
      counts(NOW + 1_000, { LHR: [0, 40, 0, 0, 0, 0, 0, 0], CDG: [0, 500, 0, 0, 0, 0, 0, 0] }),
    );
    expect(state.series.getTotals(60).all).toBe(0);
  });

  it("are kept for two minutes, also after a pause of an hour", () => {
    const state = createConnectedState();
    applyMessage(state, counts(NOW, { LHR: [0, 0, 0, 0, 0, 0, 0, 0] }));
    applyMessage(state, counts(NOW + 3_600_000, { LHR: [0, 3_600, 0, 0, 0, 0, 0, 0] }));
    const column = state.series.getColumns().byDecision[0] ?? [];
    expect(column).toHaveLength(SERIES_SECONDS);
    expect(column.at(-1)).toBeCloseTo(1);
  });
});

describe("clients in the overview", () => {
  const getOverview = (state: State, chosen?: SelectedClient, now = NOW) => buildOverview(state, chosen, now);

  it("are merged across POPs, whether or not a POP knows the claim", () => {
    const state = createConnectedState();
    applyMessage(
      state,
      keys("weur", count("LHR", { used: 3, hash: HASH, claimed: true }), count("CDG", { used: 2 })),
    );
    announce(state, true, createAnnouncement());
    const { clients, claimed, flows } = getOverview(state);
    expect(clients).toMatchObject([{ key: "ip=203.0.113.9", used: 5, claimed: true, claimedBy: "LHR" }]);
    expect([claimed, flows]).toEqual([1, [{ from: "CDG", to: "LHR", clients: 1 }]]);
  });

  it("produce flows to their owners' POPs, with the busiest flow first", () => {
    const state = createConnectedState();
    const hashes = ["a", "b", "c"].map((digit) => digit.repeat(32));
    applyMessage(
      state,
      keys("weur", ...hashes.map((hash, at) => count(at === 0 ? "CDG" : "AMS", { hash, used: 9 - at }))),
    );
    announce(state, true, ...hashes.map((hash) => createAnnouncement({ hash })));
    expect(getOverview(state).flows.map(({ from, clients }) => `${from} ${clients}`)).toEqual([
      "AMS 2",
      "CDG 1",
    ]);
  });

  it("stay separate if their masked keys are equal but their hashes differ", () => {
    const state = createConnectedState();
    const other = "f".repeat(32);
    const masked = { key: "ip=203.0.113.*" };
    applyMessage(
      state,
      keys("weur", count("LHR", { ...masked, hash: HASH }), count("CDG", { ...masked, hash: other })),
    );
    // This count has no hash, so it cannot be assigned to either client.
    applyMessage(state, keys("apac", count("NRT", masked)));
    expect(getOverview(state).clients).toHaveLength(3);
  });

  it("are matched by their hash prefix before they are claimed", () => {
    const state = createConnectedState();
    applyMessage(state, keys("weur", count("LHR", { key: HASH.slice(0, 16) })));
    applyMessage(state, keys("apac", count("NRT", { key: HASH, hash: HASH })));
    expect(getOverview(state).clients).toMatchObject([{ used: 2, hash: HASH }]);
  });

  it("are counted in their newest window", () => {
    const state = createConnectedState();
    applyMessage(
      state,
      keys("weur", count("LHR", { used: 9, window: 6 }), count("CDG", { used: 2, window: 7 })),
    );
    expect(getOverview(state).clients).toMatchObject([{ used: 2 }]);
  });

  it("can be selected, and show the POPs that block them and the delay between those blocks", () => {
    const state = createConnectedState();
    const blocked = { hash: HASH, claimed: true, blockedUntil: NOW + 5_000 };
    applyMessage(
      state,
      keys("weur", count("LHR", { ...blocked, blockedSince: NOW - 80 }), count("CDG", { hash: HASH })),
    );
    applyMessage(state, keys("apac", count("NRT", { ...blocked, blockedSince: NOW - 30 })));
    const chosen = { rule: "slide", key: "ip=203.0.113.9", hash: null };
    const overview = getOverview(state, chosen);
    const blocks = [...(overview.chosen?.pops ?? [])]
      .filter(([, at]) => at.blockedUntil > NOW)
      .map(([pop]) => pop);
    expect(blocks).toEqual(["LHR", "NRT"]);
    expect([overview.chosen?.skewMs, overview.skew]).toEqual([50, { clients: 1, medianMs: 50, worstMs: 50 }]);
    // An expired block is not counted.
    expect(getOverview(state, chosen, NOW + 5_000)).toMatchObject({ blocked: 0, skew: null });
  });

  it("are counted per rule", () => {
    const state = createConnectedState();
    announce(
      state,
      true,
      createAnnouncement({ blockedUntil: NOW + 1_000 }),
      createAnnouncement({ rule: "v2", hash: "a".repeat(32) }),
    );
    expect(getOverview(state).rules).toMatchObject([
      { name: "slide", claimed: 1, blocked: 1 },
      { name: "site", claimed: 1, blocked: 0 },
    ]);
  });
});

/** The dashboard merges the denial periods and bans that the hubs of all regions report. */
import { describe, expect, it } from "vitest";
import type { LimitedClients, LiveRule } from "../../../../../../plugins/api/logic/dashboard-stream.ts";
import { describeClientStatus } from "../../../../../../plugins/dashboard/page/clients/client-status.ts";
import { buildTableRows } from "../../../../../../plugins/dashboard/page/clients/client-table.ts";
import {
  createCachedHistory,
  listDenialPeriods,
  listLimitedBetween,
  listLimitedNow,
  mergeHistory,
} from "../../../../../../plugins/dashboard/page/clients/denial-history.ts";
import { getCurrentOverview } from "../../../../../../plugins/dashboard/page/clients/limited-overview.ts";
import { buildModel } from "../../../../../../plugins/dashboard/page/model.ts";
import { buildOverview } from "../../../../../../plugins/dashboard/page/snapshot.ts";
import { createState, type State } from "../../../../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../../../../plugins/dashboard/page/stream/state-updates.ts";
import { LimitedClientSet } from "../../../../../../plugins/metrics/logic/limited-client-set.ts";
import type { DenialPeriodView, HistoryView } from "../../../../../../plugins/metrics/logic/messages.ts";
import { parseTag } from "../../../../../../shared/keys/key.ts";
import type { ManualChangeView } from "../../../../../../shared/protocol/manual-change.ts";
import { epochMs, NEVER } from "../../../../../../shared/time.ts";

const T0 = Date.UTC(2026, 10, 25, 12);
const HASH = "5f".repeat(16);
const RULE: LiveRule = {
  version: "1".repeat(16),
  name: "login",
  limit: 20,
  windowMs: 60_000,
  threshold: 4,
  algorithm: "sliding-window",
  mode: "enforce",
  guarantee: "",
  onFailure: "local",
};

const createPeriod = (fields: Partial<DenialPeriodView>): DenialPeriodView => ({
  rule: RULE.version,
  name: "login",
  hash: HASH,
  key: "ip=203.0.113.9",
  others: [],
  since: T0,
  last: T0 + 10_000,
  denied: 10,
  perSecond: 1,
  pops: { LHR: 10 },
  about: null,
  ...fields,
});
const createLimitedMessage = (
  region: LimitedClients["region"],
  clients: DenialPeriodView[],
  changes: ManualChangeView[] = [],
): LimitedClients => ({
  kind: "limited",
  ruleChanges: [],
  shedding: [],
  at: T0 + 10_000,
  region,
  clients,
  changes,
  adrift: [],
});
const createChange = (fields: Partial<ManualChangeView>): ManualChangeView => ({
  at: T0 + 20_000,
  by: "25bf8e1a",
  what: "unblock",
  rule: "login",
  hash: HASH,
  key: HASH,
  ...fields,
});

function createStateWith(...messages: readonly LimitedClients[]): State {
  const state = createState();
  applyMessage(state, { kind: "hello", mayChange: true, now: T0, pop: "LHR", rules: [RULE] });
  for (const message of messages) {
    applyMessage(state, message);
  }
  return state;
}

const listShown = (state: State, now = T0 + 12_000) =>
  listLimitedNow(state, now).map(({ key, denied, pops }) => [key, denied, pops.map(([pop]) => pop).join()]);

const NO_SELECTION = { client: undefined, ruleFilter: undefined, past: undefined };

describe("an automatic ban", () => {
  const NOW = T0 + 12_000;
  function announce(state: State, hashes: readonly string[], bannedUntil?: number): void {
    const news = hashes.map((hash) => ({
      rule: RULE.version,
      key: hash,
      hash,
      epoch: 1,
      version: 1,
      claimedBy: null,
      claimedUntil: null,
      blockedUntil: T0 + 600_000,
      released: false,
      ...(bannedUntil !== undefined && { bannedUntil }),
    }));
    applyMessage(state, { kind: "news", at: NOW, standing: false, news });
  }
  function listRows(state: State) {
    const { lines } = getCurrentOverview(state, listLimitedNow(state, NOW), NOW);
    return buildTableRows(state, lines, buildOverview(state, undefined, NOW));
  }

  it.each([
    [T0 + 600_000, "banned"],
    [NOW, "over"],
    [undefined, "over"],
  ])("that ends at %s gives a rejected client the status %s", (bannedUntil, status) => {
    const state = createStateWith(createLimitedMessage("weur", [createPeriod({})]));
    announce(state, [HASH], bannedUntil);
    expect(listRows(state)).toMatchObject([{ status }]);
    const client = { rule: "login", hash: HASH, key: HASH, others: [] };
    const sentence = describeClientStatus(buildModel(state, NO_SELECTION, NOW), client);
    expect(sentence.includes("banned")).toBe(status === "banned");
  });

  it("is shown for a client that has not been rejected yet", () => {
    const state = createStateWith();
    announce(state, [HASH], T0 + 600_000);
    expect(listRows(state)).toMatchObject([{ status: "banned", until: T0 + 600_000 }]);
  });

  it.each([
    [0, { status: "over" }],
    [30, { status: "banned", banned: 30 }],
    [40, { status: "banned" }],
  ])("of %i clients in a group of 40 gives the group's row %j", (count, expected) => {
    const hashes = Array.from({ length: 40 }, (_, index) => index.toString(16).padStart(2, "0").repeat(16));
    const set = new LimitedClientSet();
    for (const [id, hash] of hashes.entries()) {
      set.recordDenial(parseTag(hash), epochMs(T0 + 600_000), epochMs(T0), () => ({
        hash,
        id,
        regular: 0,
        texts: [RULE.version, "", "", "", ""],
      }));
    }
    const state = createStateWith();
    applyMessage(state, { kind: "roster", region: "weur", ...set.getDelta(NEVER, epochMs(T0)) });
    announce(state, hashes.slice(0, count), T0 + 600_000);
    expect(listRows(state).map(({ status, banned }) => ({ status, banned }))).toEqual([expected]);
  });
});

describe("a rejected client", () => {
  it("has one row with the rejections and the POPs of all regions", () => {
    const state = createStateWith(
      createLimitedMessage("weur", [createPeriod({})]),
      createLimitedMessage("enam", [
        createPeriod({ since: T0 + 500, denied: 30, pops: { ORD: 29, LHR: 1 } }),
      ]),
    );
    expect(listShown(state)).toEqual([["ip=203.0.113.9", 40, "ORD,LHR"]]);
  });

  it("is counted once if a later report moves the start of its denial period back", () => {
    const state = createStateWith(
      createLimitedMessage("weur", [createPeriod({ since: T0 + 900, denied: 3 })]),
      createLimitedMessage("weur", [createPeriod({ since: T0, denied: 10 })]),
    );
    expect(listShown(state)).toEqual([["ip=203.0.113.9", 10, "LHR"]]);
  });

  it("leaves the list after a minute without a rejection, and appears once in the history", () => {
    const state = createStateWith(
      createLimitedMessage("weur", [createPeriod({})]),
      createLimitedMessage("weur", []),
    );
    expect(listShown(state, T0 + 60_000)).toHaveLength(1);
    expect(listShown(state, T0 + 71_000)).toEqual([]);
    const history: HistoryView = { minutes: [], hours: [], episodes: [createPeriod({ perSecond: 0 })] };
    const cached = state.memory.get("weur") ?? createCachedHistory();
    mergeHistory(cached, history);
    mergeHistory(cached, history);
    expect(listDenialPeriods(state).map(({ denied }) => denied)).toEqual([10]);
    expect(listLimitedBetween(state, T0, T0 + 60_000)).toHaveLength(1);
    expect(listLimitedBetween(state, T0 + 60_000, T0 + 120_000)).toEqual([]);
  });

  it("is counted once if it drops out of its region's top list and returns, even if the hub evicted it", () => {
    const later = createPeriod({ since: T0 + 900, last: T0 + 11_000, denied: 14, pops: { LHR: 14 } });
    const state = createStateWith(
      createLimitedMessage("weur", [createPeriod({})]),
      createLimitedMessage("weur", []),
      createLimitedMessage("weur", [later]),
    );
    expect(listShown(state)).toEqual([["ip=203.0.113.9", 14, "LHR"]]);
    const cached = state.memory.get("weur") ?? createCachedHistory();
    // The hub has closed the period, and only one POP still rejects the client.
    const over = createPeriod({ denied: 60, pops: { LHR: 10, CDG: 50 } });
    mergeHistory(cached, { minutes: [], hours: [], episodes: [over] });
    expect(listShown(state)).toEqual([["ip=203.0.113.9", 64, "CDG,LHR"]]);
    expect(listLimitedNow(state, T0 + 12_000)).toMatchObject([{ perSecond: 1 }]);
    applyMessage(state, createLimitedMessage("weur", []));
    expect(listLimitedNow(state, T0 + 12_000)).toMatchObject([{ denied: 64, perSecond: 0 }]);
  });

  it("leaves the list as soon as it is unblocked, and returns if it is rejected again", () => {
    const changes = [createChange({ at: T0 + 11_000 })];
    const state = createStateWith(createLimitedMessage("weur", [createPeriod({})], changes));
    expect(listShown(state)).toEqual([]);
    applyMessage(
      state,
      createLimitedMessage("weur", [createPeriod({ last: T0 + 12_000, denied: 11 })], changes),
    );
    expect(listShown(state)).toHaveLength(1);
  });
});

it("a manually banned client is listed without any request, until the ban ends or is lifted", () => {
  const block = createChange({ what: "block", seconds: 60, who: "Anna", key: "ip=198.51.100.7" });
  const state = createStateWith(createLimitedMessage("weur", [], [block]));
  expect(listLimitedNow(state, T0 + 30_000)).toMatchObject([
    { key: "ip=198.51.100.7", denied: 0, blocked: { who: "Anna" } },
  ]);
  expect(listLimitedNow(state, T0 + 80_001)).toEqual([]);
  applyMessage(state, createLimitedMessage("weur", [], [block, createChange({ at: T0 + 25_000 })]));
  expect(listLimitedNow(state, T0 + 30_000)).toEqual([]);
});

describe("the description of a client's status", () => {
  const client = { rule: "login", key: "ip=203.0.113.9", hash: HASH };

  it("has its usage if it is allowed", () => {
    const state = createStateWith();
    const facts = { used: 12, limit: 300, hasQuota: true, bans: [], isEnforced: true, isExact: true };
    state.statuses.set(`login ${HASH}`, { client, status: { state: "allowed", ...facts }, at: T0 });
    expect(describeClientStatus(buildModel(state, NO_SELECTION, T0), client)).toBe(
      "allowed, 12 of 300 this minute",
    );
  });

  it("has its rejections and its retry time if it is not", () => {
    const state = createStateWith(createLimitedMessage("weur", [createPeriod({ retryAt: T0 + 50_000 })]));
    expect(describeClientStatus(buildModel(state, NO_SELECTION, T0 + 12_000), client)).toMatch(
      /^rejected by login 10 times since \d\d:\d\d; can retry in 38 s$/,
    );
  });
});

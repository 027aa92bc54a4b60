/** The rows that earlier releases stored in a hub open whole, even if their migration is interrupted. */
import { describe, expect, it, vi } from "vitest";
import { ListStore } from "../../../../coordinator/hub/bans/list-store.ts";
import { NetworkRows } from "../../../../coordinator/hub/bans/network-rows.ts";
import { NetworkStore } from "../../../../coordinator/hub/bans/network-store.ts";
import { ClaimStore } from "../../../../coordinator/hub/claims/claim-store.ts";
import { migrateHub } from "../../../../coordinator/hub/migration.ts";
import type { Kv } from "../../../../coordinator/kv.ts";
import { encodeReport } from "../../../../plugins/metrics/logic/report.ts";
import { Reports } from "../../../../plugins/metrics/logic/reports.ts";
import { ReportStore } from "../../../../plugins/metrics/report-store.ts";
import { retainAnnouncement } from "../../../../shared/protocol/announcements.ts";
import { encodeEnvelope } from "../../../../shared/protocol/codec.ts";
import { getListTag } from "../../../../shared/protocol/manual-state.ts";
import { TagTable } from "../../../../shared/protocol/tag-table.ts";
import { applyBans } from "../../../../shared/rules/lists/network-table.ts";
import { durationMs } from "../../../../shared/time.ts";
import { CountingStorage, createReport } from "../../plugins/metrics/test-hub.ts";
import { at } from "../../support/test-owner.ts";

const HOUR = 3_600_000;
const NOW = at(1_000);
const RULE = "0123456789abcdef";
const OTHER_RULE = "fedcba9876543210";
const getKey = (client: number): string => String(client).repeat(32);

type Rows = Readonly<Record<string, unknown>>;

function createStorage(rows: Rows): CountingStorage {
  const kv = new CountingStorage();
  for (const [name, value] of Object.entries(rows)) {
    kv.put(name, value);
  }
  return kv;
}

/** The announcement of a manual ban as version 0.1.0 stored it. Later versions add `manual`. */
function storeBan(client: number, barredMs = HOUR, fields: object = {}): Rows {
  const key = getKey(client);
  const ban = { key, ruleVersion: RULE, label: `c${client}`, epoch: 1, version: 1, claimedMs: 0, recall: [] };
  const news = encodeEnvelope(3, [{ ...ban, barredMs, byHand: true, ...fields }]);
  return { [`blocked:${RULE}.${key}`]: { at: at(0), news } };
}

const createEntry = (client: number) => ({
  ruleVersion: RULE,
  key: getKey(client),
  label: `c${client}`,
  until: at(HOUR),
});
const announced = { epoch: 1, version: 1 };

function readBans(kv: Kv) {
  const store = new ListStore({ kv }, NOW);
  const query = { list: "blocks", hashIds: { [RULE]: "" }, inactive: false, cursor: "", limit: 9 } as const;
  const table = new TagTable(store.getTags("", NOW)?.table);
  return {
    entries: store.readPage(query, NOW),
    tagged: [1, 2, 3].filter((client) => table.has(getListTag(getKey(client)))),
    newest: store
      .readNewestBans()
      .map(({ label }) => label)
      .sort(),
    oldRows: [...kv.list({ prefix: "blocked:" })],
  };
}

const expectBans = (entries: readonly ReturnType<typeof createEntry>[]) => ({
  entries: entries.map((entry) => ({ ...entry, announced })),
  tagged: entries.map(({ key }) => Number(key[0])),
  newest: entries.map(({ label }) => label),
  oldRows: [],
});

function readClaims(kv: Kv) {
  const store = new ClaimStore(kv);
  return { claims: Object.fromEntries(store.list(NOW)), shedding: store.listShedding(NOW) };
}

const createNetworkBan = (number: number, until: number, revision = 1) => ({
  ruleVersion: RULE,
  key: getKey(number),
  network: `192.0.${number}.0/24`,
  until,
  revision,
});

function readNetworks(kv: Kv) {
  const { id, tables } = new NetworkStore({ kv }).getChanges("");
  return { hasId: id !== "", tables, bans: new NetworkRows(kv).readBans() };
}

const expectNetworks = (active: readonly number[], bans: readonly object[]) => ({
  hasId: true,
  tables: applyBans(
    active.map((number) => [RULE, `192.0.${number}.0/24`, at(HOUR)]),
    undefined,
    NOW,
  ),
  bans,
});

const storeReport = (number: number, unlimited: number) => ({
  at: at(number),
  report: encodeReport(createReport(`r${number}.1`, { unlimited })),
});

function readUnlimited(kv: Kv): number {
  const reports = new Reports();
  new ReportStore({ kv }, reports, NOW);
  return reports.getMetrics(NOW).unlimited;
}

const REASONED_ENTRY = { ...createEntry(1), rule: "api", stamp: { by: "code", at: 1, reason: "spam" } };

const CASES: readonly [name: string, rows: Rows, read: (kv: Kv) => unknown, expected: unknown][] = [
  [
    "manual bans without list entries",
    { ...storeBan(1), ...storeBan(2), ...storeBan(3, 500) },
    readBans,
    expectBans([createEntry(1), createEntry(2)]),
  ],
  [
    "a manual ban that version 0.1.0 added beside a list",
    {
      ...storeBan(1),
      ...storeBan(2),
      [`list:blocks:${RULE}.${getKey(1)}`]: REASONED_ENTRY,
      "list-tags": [{ id: "a", until: at(HOUR) }, new Map([[getListTag(getKey(1)), at(HOUR)]])],
    },
    readBans,
    expectBans([REASONED_ENTRY, createEntry(2)]),
  ],
  [
    "a manual ban beside automatic bans",
    { ...storeBan(1), "auto-bans": new Map([[0xabc, at(HOUR)]]) },
    readBans,
    expectBans([createEntry(1)]),
  ],
  [
    "a manual ban of version 0.11.0, beside a lifted one and a damaged one",
    {
      ...storeBan(1, HOUR, { manual: { rule: "api", blocks: { until: at(HOUR) } } }),
      ...storeBan(2, HOUR, { manual: { rule: "api", blocks: { until: at(HOUR) } } }),
      "blocked:damaged": { at: at(0), news: new Uint8Array([1, 2, 3]) },
      [`list:blocks:${RULE}.${getKey(1)}`]: REASONED_ENTRY,
      "list-tags": [{ id: "a", until: at(HOUR) }, new Map([[getListTag(getKey(1)), at(HOUR)]]), true, []],
    },
    readBans,
    expectBans([REASONED_ENTRY]),
  ],
  [
    "automatic bans beside claims with and without a rule",
    {
      "auto-bans": new Map([[0xabc, at(HOUR)]]),
      claims: new Map([
        [getKey(1), at(2_000)],
        [`${RULE} api`, -at(4_000)],
        [getKey(2), at(3_000)],
      ]),
    },
    readClaims,
    {
      claims: { "0000000000abc": HOUR - 1_000, [getKey(1)]: 1_000, [getKey(2)]: 2_000 },
      shedding: [{ ruleVersion: RULE, forMs: 3_000 }],
    },
  ],
  [
    "networks without a list, of which version 0.4.0 has lifted one",
    {
      "network-bans": { id: "a", bans: [createNetworkBan(1, at(HOUR)), createNetworkBan(2, 0, 2)] },
      "network-bans:1": { id: "b", bans: [createNetworkBan(2, at(HOUR)), createNetworkBan(3, at(HOUR))] },
    },
    readNetworks,
    expectNetworks(
      [1, 3],
      [createNetworkBan(1, at(HOUR)), createNetworkBan(2, 0, 2), createNetworkBan(3, at(HOUR))],
    ),
  ],
  [
    "networks whose first row version 0.4.0 has deleted",
    { "network-bans:1": { id: "b", bans: [createNetworkBan(3, at(HOUR))] } },
    readNetworks,
    expectNetworks([3], [createNetworkBan(3, at(HOUR))]),
  ],
  [
    "networks without their groups",
    {
      "network-bans": { bans: [createNetworkBan(1, at(HOUR))], list: { id: "a.0", bans: [] } },
      "network-bans:1": {
        bans: [{ ...createNetworkBan(2, at(HOUR)), rule: "api", ruleVersion: OTHER_RULE }],
      },
    },
    (kv) => new NetworkStore({ kv }).groups,
    [
      { version: RULE, isNetwork: true },
      { rule: "api", version: OTHER_RULE, isNetwork: true },
    ],
  ],
  [
    "a row for each report",
    {
      "report:r1.1": storeReport(1, 1),
      "report:r2.1": storeReport(2, 20),
      "reporters:0": [storeReport(3, 300)],
    },
    readUnlimited,
    321,
  ],
];

/** Runs the migration on storage that fails after some writes. Returns true if the migration has finished. */
function migrateUpTo(storage: Kv, writes: number): boolean {
  const failure = new Error("storage is unavailable");
  let left = writes;
  const write = <Result>(run: () => Result): Result => {
    left -= 1;
    if (left < 0) {
      throw failure;
    }
    return run();
  };
  const kv: Kv = {
    get: (name) => storage.get(name),
    list: (options) => storage.list(options),
    put: (name, value) => write(() => storage.put(name, value)),
    delete: (name) => write(() => storage.delete(name)),
  };

  try {
    migrateHub(kv, NOW);
    return true;
  } catch (error) {
    expect(error).toBe(failure);
    return false;
  }
}

describe.each(CASES)("%s", (_, rows, read, expected) => {
  it("open whole, wherever the first attempt is interrupted", () => {
    for (let writes = 0, isFinished = false; !isFinished; writes += 1) {
      const kv = createStorage(rows);
      isFinished = migrateUpTo(kv, writes);
      migrateHub(kv, NOW);
      expect(read(kv)).toEqual(expected);
    }
  });

  it("need no write and at most four reads at the next start", () => {
    const kv = createStorage(rows);
    migrateHub(kv, NOW);
    read(kv);
    const [get, list] = [vi.spyOn(kv, "get"), vi.spyOn(kv, "list")];

    expect(migrateUpTo(kv, 0)).toBe(true);
    // A query without a result is billed as one row.
    const listed = list.mock.results.reduce((sum, { value }) => sum + Math.max(1, value.length), 0);
    expect(get.mock.calls.length + listed).toBeLessThanOrEqual(4);
  });
});

it("writes nothing to an empty hub", () => {
  expect(migrateUpTo(createStorage({}), 0)).toBe(true);
});

it("drops a migrated automatic ban when the client's owner lifts it", () => {
  const kv = createStorage({ "auto-bans": new Map([[getListTag(getKey(1)), at(HOUR)]]) });
  migrateHub(kv, NOW);
  const store = new ClaimStore(kv);
  const lifted = { key: getKey(1), ruleVersion: RULE, epoch: 1, version: 2, recall: [] };
  const quota = { limit: 5, capacity: 5 };
  expect(store.list(NOW)).toHaveLength(1);

  store.record(retainAnnouncement({ ...lifted, quota, claimedMs: durationMs(0), released: true }, NOW), NOW);
  store.save(NOW);
  expect([...kv.rows.keys()]).toEqual([]);
});

it("moves large reports into rows below the platform's 2 MB", () => {
  const stored = { at: at(0), report: new Uint8Array(400_000) };
  const kv = createStorage(Object.fromEntries([1, 2, 3, 4, 5].map((number) => [`report:${number}`, stored])));
  migrateHub(kv, NOW);

  const counts = Array.from(kv.rows, ([name, row]) => [name, (row as unknown[]).length]);
  expect(Object.fromEntries(counts)).toEqual({ "reporters:0": 2, "reporters:1": 2, "reporters:2": 1 });
});

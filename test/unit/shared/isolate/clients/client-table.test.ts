/** The client table: its size, the accuracy of its counters, and evictions from a full set. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { applyAnnouncement } from "../../../../../shared/isolate/announcements.ts";
import { ClientTable, type RecordHooks } from "../../../../../shared/isolate/clients/client-table.ts";
import { ClientStore } from "../../../../../shared/isolate/clients/clients.ts";
import { ENTRY_BYTES, SET_SIZE } from "../../../../../shared/isolate/clients/entry.ts";
import { RequestDecider } from "../../../../../shared/isolate/request-decider.ts";
import { WAIT_MAX } from "../../../../../shared/isolate/timeouts.ts";
import { getAvailableAt } from "../../../../../shared/isolate/view.ts";
import { KeyHasher, parseTag } from "../../../../../shared/keys/key.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { RuleSet } from "../../../../../shared/rules/rule-set.ts";
import { durationMs, type EpochMs, epochMs } from "../../../../../shared/time.ts";
import { drawBelow, seededRandom } from "../../../../../simulation/tools/random.ts";
import { cases } from "../../../../length.ts";
import { ruleWith } from "../../../support/manual-world.ts";
import { at, MINUTE } from "../../../support/test-owner.ts";

const START = 1_700_000_000_000;
const NO_RECORDS: RecordHooks = {
  isPinned: () => false,
  knownUntil: () => epochMs(0),
  drop: () => {},
  moved: () => {},
};

const createTable = (windowMs: number, limit: number, sets = 64): ClientTable =>
  new ClientTable([{ window: durationMs(windowMs), limit }], NO_RECORDS, 1, { sets });

/** The allowed requests and their times. */
type History = { readonly at: number; readonly cost: number }[];
const exact = (history: History, windowMs: number, now: number): number =>
  history.reduce((sum, { at, cost }) => (at + windowMs > now ? sum + cost : sum), 0);

describe("the client table", () => {
  it("takes at most 40 bytes per client", () => {
    expect(ENTRY_BYTES).toBeLessThanOrEqual(40);
  });

  it.each([1_000, 60_000, 3_600_000, 30 * 86_400_000])(
    "in a window of %i ms, never undercounts, overcounts only slightly, and refuses usage that needs a full record",
    (windowMs) => {
      const random = seededRandom(windowMs);
      let records = 0;
      for (let run = 0; run < 2_000; run += 1) {
        const limit = 1 + drawBelow(random, 300);
        const table = createTable(windowMs, limit);
        const history: History = [];
        let now = START + Math.floor(random() * 2 ** 33);
        for (let sent = 0; sent < 20; sent += 1) {
          now += Math.floor(random() ** 4 * windowMs);
          const at = epochMs(now);
          const slot = table.findOrCreate(0, 7, run, at);
          const spent = table.used(slot, at);
          const min = exact(history, windowMs, now);
          if (!(spent >= min)) {
            expect(spent).toBeGreaterThanOrEqual(min);
          }
          // Merged history entries are either close in time or small.
          const max = exact(history, windowMs, now - windowMs / 256 - 1) + 5 * (1 + limit / 64);
          if (!(spent <= max)) {
            expect(spent).toBeLessThanOrEqual(max);
          }
          const cost = 1 + drawBelow(random, 2);
          if (!table.add(slot, cost, at)) {
            records += 1;
            break;
          }
          history.push({ at: now, cost });
        }
      }
      expect(records).toBeGreaterThan(0);
    },
  );

  it("grows with its clients, and has the same counters as a table that started at full size", () => {
    const rules = [{ window: durationMs(60_000), limit: 1_000 }];
    const slotsByRecord = new Map<number, number>();
    const records = {
      ...NO_RECORDS,
      moved: (record: number, slot: number) => void slotsByRecord.set(record, slot),
    };
    const createGrowingTable = (first: number) => new ClientTable(rules, records, 1, { sets: 256, first });
    const [grown, large] = [createGrowingTable(1), createGrowingTable(256)];
    const random = seededRandom(3);
    const draw = () => drawBelow(random, 2 ** 31);
    const clients = Array.from({ length: 600 }, () => [draw(), draw()] as const);
    let now = epochMs(START);
    for (const [index, client] of clients.entries()) {
      const known = clients[drawBelow(random, index + 1)] ?? client;
      now = epochMs(now + drawBelow(random, 50));
      for (const table of [grown, large]) {
        for (const item of [client, known]) {
          table.add(table.findOrCreate(0, ...item, now), 1 + (index % 9), now);
        }
        // An occasional eviction leaves a floor.
        if (index % 40 === 39) {
          table.remove(table.lookup(...client), now);
        }
      }
      if (index % 40 !== 20) {
        continue;
      }
      slotsByRecord.set(index, grown.lookup(...client));
      grown.link(grown.lookup(...client), index);
      for (const item of clients) {
        const [slot, same] = [grown.lookup(...item), large.lookup(...item)];
        expect(slot < 0).toBe(same < 0);
        if (slot < 0) {
          continue;
        }
        expect(grown.used(slot, now)).toBe(large.used(same, now));
        // The growing table had fewer sets when the floors were set, so each floor covers more clients.
        expect(grown.floor(slot, now)).toBeGreaterThanOrEqual(large.floor(same, now));
      }
    }
    expect([grown.size, grown.replacements]).toEqual([large.size, large.replacements]);
    expect(grown.size).toBeGreaterThan(500);
    expect(Math.max(...clients.map((item) => grown.lookup(...item)))).toBeGreaterThan(128 * SET_SIZE * 9);
    for (const [record, slot] of slotsByRecord) {
      expect(grown.getRecordIndex(slot)).toBe(record);
    }
  });

  it("does not renew an evicted client's allowance: new entries in its set start from the evicted usage", () => {
    const table = createTable(60_000, 20, 1);
    const at = (ms: number): EpochMs => epochMs(START + ms);
    const slot = table.findOrCreate(0, 1, 1, at(0));
    table.add(slot, 3, at(0));
    // The set fills up with other clients, each with more usage.
    for (let other = 2; other < 2 + SET_SIZE; other += 1) {
      table.add(table.findOrCreate(0, other, other, at(other)), 4, at(other));
    }
    expect(table.isAt(slot, 1, 1)).toBe(false);
    const again = table.findOrCreate(0, 1, 1, at(1_000));
    expect(table.floor(again, at(1_000))).toBeGreaterThanOrEqual(3);
    expect(table.floor(again, at(61_000))).toBe(0);
  });
});

/** Creates an isolate with a small table. Its owners are unreachable, so no request keeps waiting. */
function createIsolate(sets: number, ...rules: readonly Rule[]) {
  const hashers = rules.map((rule) => new KeyHasher(new Uint32Array(8), rule.ruleId));
  const options = { isolate: "f".repeat(16), pop: "LHR", seed: 7, rules, hashers, table: { sets } };
  const clients = new ClientStore(options);
  const requests = new RequestDecider(clients, { enforce: true });
  const { table } = clients;
  const getKey = (client: number, rule = 0): string => (hashers[rule] as KeyHasher).hash(`ip=${client}`);
  const find = (client: number, ms = 0, rule = 0): number => {
    const { hi, lo } = parseTag(getKey(client, rule));
    return table.findOrCreate(rule, hi, lo, at(ms));
  };
  const hasEntry = (client: number): boolean => {
    const { hi, lo } = parseTag(getKey(client));
    return table.lookup(hi, lo) >= 0;
  };
  return {
    clients,
    table,
    find,
    hasEntry,
    /** Sends a request, and returns whether it was allowed locally. */
    spend: (client: number, ms = 0, cost = 1): boolean => {
      const charged = { getKey: () => `ip=${client}`, getCost: () => cost };
      const outcome = requests.decide(RuleSet.empty(rules).withRule(0), charged, at(ms));
      if (outcome.kind === "waiting") {
        outcome.client.sender.markUnreachable("deadline", at(ms), 0);
      }
      return outcome.kind === "decided" && outcome.how === "credit";
    },
    evict: (client: number, ms = 0): void => table.remove(find(client, ms), at(ms)),
    announce: (client: number, ms: number, version = 1, forMs: number = MINUTE): void => {
      const [claimedMs, askFirstMs] = [durationMs(forMs), durationMs(forMs)];
      const claim = { ruleVersion: rules[0]?.ruleId ?? "", epoch: 1, version, claimedMs, askFirstMs };
      applyAnnouncement(clients, { ...claim, key: getKey(client), recall: [] }, at(ms), 0);
    },
    used: (client: number, ms = 0): number =>
      clients.getRecordAt(find(client, ms))?.lease.balance.getUsedOrReserved(at(ms)) ??
      table.used(find(client, ms), at(ms)),
  };
}

type Event =
  | { readonly kind: "spend"; readonly client: number; readonly cost: number }
  | { readonly kind: "announce"; readonly client: number }
  | { readonly kind: "pass"; readonly ms: number };

const flood: fc.Arbitrary<readonly Event[]> = fc.array(
  fc.oneof(
    {
      weight: 20,
      arbitrary: fc.record({
        kind: fc.constant("spend" as const),
        client: fc.oneof(fc.nat(3), fc.nat(40)),
        cost: fc.constantFrom(1, 1, 2),
      }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("announce" as const), client: fc.nat(40) }) },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.integer({ min: 1, max: 700 }) }),
    },
  ),
  { minLength: 20, maxLength: 60 },
);

it("an isolate allows at most threshold − 1 locally in any window, however often the client is evicted", async () => {
  const windowMs = 1_000;
  await fc.assert(
    fc.property(flood, fc.integer({ min: 1, max: 6 }), (events, threshold) => {
      const rule = ruleWith({ threshold, window: durationMs(windowMs), limit: 10 });
      const { table, spend, announce } = createIsolate(2, rule);
      const allowedLocally = new Map<number, History>();
      const claimedUntil = new Map<number, number>();
      let ms = 0;
      for (const [version, event] of events.entries()) {
        if (event.kind === "pass") {
          ms += event.ms;
        } else if (event.kind === "announce") {
          announce(event.client, ms, version + 1, windowMs);
          claimedUntil.set(event.client, ms + windowMs);
        } else if (spend(event.client, ms, event.cost)) {
          const history = allowedLocally.get(event.client) ?? [];
          allowedLocally.set(event.client, history);
          history.push({ at: ms, cost: event.cost });
          if (exact(history, windowMs, ms) >= threshold) {
            throw new Error(`${event.client} exceeded its allowance`);
          }
          if ((claimedUntil.get(event.client) ?? 0) > ms) {
            throw new Error(`${event.client} is claimed`);
          }
        }
      }
      expect([...table.slots()].length).toBeLessThanOrEqual(2 * SET_SIZE);
    }),
    { numRuns: cases(3_000) },
  );
});

describe("the floor that an evicted client leaves in its set", () => {
  it("applies to the whole set for one window", () => {
    const { spend, evict } = createIsolate(1, ruleWith({ threshold: 3 }));
    expect([spend(0), spend(0, 1_000), spend(1, 2_000)]).toEqual([true, true, true]);
    evict(0, 2_000);
    expect(spend(0, 3_000)).toBe(false);
    evict(0, 3_000);
    expect([MINUTE + 999, 3 * MINUTE].map((ms) => spend(0, ms))).toEqual([false, true]);
  });

  it("is the largest of the evicted counters, regardless of their order", () => {
    const { spend, evict } = createIsolate(1, ruleWith({ threshold: 4 }));
    for (const client of [0, 0, 0, 1]) {
      spend(client);
    }
    evict(0);
    evict(1);
    expect(spend(0)).toBe(false);
  });

  it("accumulates the usage of a client that is evicted repeatedly", () => {
    const { spend, evict } = createIsolate(1, ruleWith({ threshold: 4 }));
    const results = Array.from({ length: 5 }, () => {
      const isLocal = spend(0);
      evict(0);
      return isLocal;
    });
    expect(results).toEqual([true, true, true, false, false]);
  });

  it("excludes usage that had expired before the eviction", () => {
    const { spend, evict } = createIsolate(1, ruleWith({ threshold: 3 }));
    for (const client of [0, 0, 1, 1]) {
      spend(client);
    }
    evict(0);
    spend(2, MINUTE);
    evict(2, MINUTE);
    evict(1, MINUTE);
    expect([spend(3, MINUTE), spend(3, MINUTE)]).toEqual([true, false]);
  });

  it("lowers the local allowance of other clients, but is not reported as their usage", () => {
    const { clients, spend, evict, find } = createIsolate(1, ruleWith({ threshold: 3 }));
    for (const client of [0, 0]) {
      spend(client);
    }
    evict(0);
    expect([spend(1), getAvailableAt(clients, find(1), at(0))]).toEqual([false, 0]);
    expect(clients.getRecordAt(find(1))?.lease.startLeaseRequest([1], at(0))).toMatchObject({
      spent: 0,
      kept: 0,
      recent: [],
    });
  });

  it("rises by one only after every entry of the set has been replaced", () => {
    const threshold = 4;
    const { spend } = createIsolate(1, ruleWith({ threshold }));
    const allowedLocally = Array.from({ length: 60 }, (_, client) => spend(client));
    expect(allowedLocally.indexOf(false)).toBe(SET_SIZE * (threshold - 1));
  });
});

describe("a full set", () => {
  const all = Array.from({ length: SET_SIZE }, (_, client) => client);

  it("evicts the previous window's heavy clients before those of the current window", () => {
    const { spend, used } = createIsolate(1, ruleWith({ threshold: 9 }));
    for (const client of all) {
      for (let n = 0; n < 8; n += 1) {
        spend(client);
      }
    }
    for (const client of all) {
      expect(spend(10 + client, MINUTE)).toBe(true);
    }
    for (const client of all) {
      expect(used(10 + client, MINUTE)).toBe(1);
    }
  });

  it("reuses an entry without the previous client's rule, counter or record", () => {
    const rules = [ruleWith(), ruleWith({ ruleId: "f".repeat(16) })];
    const { clients, table, announce, find } = createIsolate(1, ...rules);
    for (const client of all) {
      announce(client, 0);
    }
    const slot = find(50, 0, 1);
    expect([table.getRuleIndex(slot), table.used(slot, at(0)), clients.getRecordAt(slot)]).toEqual([
      1,
      0,
      undefined,
    ]);
  });

  it("does not evict clients with waiting requests, and returns -1 if no other entry is left", () => {
    const { clients, find } = createIsolate(1, ruleWith({ threshold: 1 }));
    const slots = all.map((client) => {
      const slot = find(client);
      clients.openRecord(slot, "", undefined, at(0))?.sender.enqueue(1, at(0));
      return slot;
    });
    expect(find(99)).toBe(-1);
    expect(all.map((client) => find(client))).toEqual(slots);
  });

  it("does not evict clients with reservations until these expire", () => {
    const { clients, find } = createIsolate(1, ruleWith({ threshold: 3 }));
    for (const client of all) {
      clients.openRecord(find(client), "", undefined, at(0))?.lease.reserve(1, at(WAIT_MAX));
    }
    expect(find(99)).toBe(-1);
    expect(find(99, WAIT_MAX - 1)).toBe(-1);
    expect(find(99, WAIT_MAX)).toBeGreaterThanOrEqual(0);
  });

  it("evicts the client with the least usage first, and claimed clients last", () => {
    const { table, spend, announce, find, hasEntry } = createIsolate(1, ruleWith({ threshold: 9 }));
    for (const client of all) {
      for (let n = 0; n <= client; n += 1) {
        spend(client);
      }
    }
    announce(0, 0);
    find(20);
    expect([...all, 20].filter(hasEntry)).toEqual([0, 2, 3, 4, 5, 6, 7, 20]);
    expect(table.replacements).toBe(1);
  });
});

/** Usage records over days: isolates report to two collectors, whose storage stays bounded. */
import { describe, expect, it } from "vitest";
import { Collector } from "../../../../plugins/usage/collector.ts";
import { addToBook, type Book } from "../../../../plugins/usage/logic/book.ts";
import { foldIntoOthers } from "../../../../plugins/usage/logic/others.ts";
import { HOUR_MS, parseUsageParts, type UsagePart } from "../../../../plugins/usage/logic/parts.ts";
import { UsageBuffer } from "../../../../plugins/usage/logic/usage-buffer.ts";
import { ALL_KEYS, type UsageResultRow } from "../../../../plugins/usage/logic/usage-query.ts";
import { runAtOnce } from "../../../../plugins/usage/steps.ts";
import { LIMIT_MAX } from "../../../../shared/rules/parsing/rule-schema.ts";
import { epochMs } from "../../../../shared/time.ts";
import { MemoryDatabase } from "../../../../simulation/simulator/database.ts";
import { runUsageCollection } from "../../../../simulation/simulator/usage.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { cases, isFull } from "../../../length.ts";

const [FRIDAY, MONDAY] = [475_000, 475_062];

function createSite() {
  const database = new MemoryDatabase();
  const all = database.exec.bind(database);
  const restart = () => new Collector(database);
  return { all, restart, collector: restart() };
}

type Site = ReturnType<typeof createSite>;

/** Lets each collector fetch the parts that it lacks from the other. */
function synchronize([one, other]: readonly [Site, Site], hour: number): void {
  for (const [here, there] of [
    [one.collector, other.collector],
    [other.collector, one.collector],
  ] as const) {
    here.ingest(there.getMissingParts(here.ackedSeqs, hour), hour);
    runAtOnce(here.recordPeerProgress(there.ackedSeqs, hour));
  }
}

const use = (buffer: UsageBuffer, hour: number, clients = 1, label?: string): void => {
  for (let lo = 0; lo < clients; lo += 1) {
    const key = { key: lo.toString(16).padStart(16, "0"), ...(label !== undefined && { label }) };
    const found = buffer.find(1, lo, epochMs(hour * HOUR_MS));
    buffer.add(found < 0 ? buffer.insert(1, lo, key) : found, 1, true);
  }
};

const sumAllowed = (used: readonly UsageResultRow[]): number =>
  used.reduce((sum, [, , admitted]) => sum + admitted, 0);

const readTotal = ({ collector }: Site): number =>
  sumAllowed(collector.read({ from: FRIDAY - 24, to: MONDAY + 24, by: "month" }));

describe("both collectors end up with exact totals despite lost, duplicated and late deliveries, restarts and a partition", () => {
  it("in a thousand small worlds", () => {
    for (let seed = 1; seed <= cases(1_000); seed += 1) {
      expect(runUsageCollection(seededRandom(seed)), `seed ${seed}`).toBe(undefined);
    }
  });

  it("with a million requests from ten thousand clients", () => {
    // Each round sends half of `requests` on average.
    const crowd = { clients: cases(10_000), requests: cases(70_000) };
    expect(runUsageCollection(seededRandom(1), crowd)).toBe(undefined);
  });
});

describe("after a weekend without requests", () => {
  it("an isolate's new usage is still accepted", () => {
    const site = createSite();
    const buffer = new UsageBuffer("isolate");
    for (const hour of [FRIDAY, FRIDAY, MONDAY, MONDAY]) {
      use(buffer, hour);
      const through = site.collector.ingest(buffer.takePartsToSend(), hour);
      buffer.acknowledge(through[buffer.source] ?? 0);
      expect(buffer.takePartsToSend()).toEqual([]);
    }
    expect(readTotal(site)).toBe(4);
  });

  it("collectors drop the journal entries that both of them have", () => {
    const sites = [createSite(), createSite()] as const;
    const deliver = (source: string, hour: number): void => {
      const part: UsagePart = { source, seq: 1, hour, rows: [["a", 1, 0]] };
      for (const { collector } of sites) {
        collector.ingest([part], hour);
      }
    };
    deliver("early", FRIDAY);
    synchronize(sites, FRIDAY);
    // The collectors do not synchronize again before the weekend.
    deliver("last", FRIDAY);
    for (let day = 0; day < 3; day += 1) {
      deliver(`of day ${day}`, MONDAY + 24 * day);
      synchronize(sites, MONDAY + 24 * day);
      for (const { collector } of sites) {
        collector.flush(MONDAY + 24 * day);
      }
    }
    synchronize(sites, MONDAY + 48);
    for (const { all } of sites) {
      expect(all("SELECT * FROM usage_journal")).toEqual([]);
    }
  });
});

describe("monthly totals, which are summed day by day,", () => {
  const [NOVEMBER = 0, DECEMBER = 0, JANUARY = 0] = [10, 11, 12].map(
    (month) => Date.UTC(2026, month) / HOUR_MS,
  );
  const months = (site: Site, from = NOVEMBER, to = JANUARY) =>
    site.collector.read({ from, to, by: "month" }).map(([key, at, admitted]) => `${at} ${key} ${admitted}`);
  /** Computes the same totals from the hourly data. */
  const sumFromHours = (site: Site, from = NOVEMBER, to = JANUARY) => {
    const sums = new Map<string, number>();
    for (let day = from; day < to; day += 24) {
      for (const [key, at, admitted] of site.collector.read({
        from: day,
        to: Math.min(to, day + 24),
        by: "hour",
      })) {
        const name = `${at < DECEMBER ? NOVEMBER : DECEMBER} ${key}`;
        sums.set(name, (sums.get(name) ?? 0) + admitted);
      }
    }
    return Array.from(sums, ([name, sum]) => `${name} ${sum}`).sort();
  };
  const perDay = (site: Site, clients: (day: number) => readonly string[], days = 35) => {
    for (let day = 0; day < days; day += 1) {
      const hour = NOVEMBER + 24 * day + 12;
      const rows = clients(day).map((key) => [key, day + 1, 0] as const);
      site.collector.ingest([{ source: "a", seq: day + 1, hour, rows }], hour);
      while (site.collector.hasBacklog) {
        site.collector.compact();
      }
    }
  };

  it("equal the hourly data, also for part of a month and with more clients than fit in a row", () => {
    const site = createSite();
    // Some days of each month, including the first and the last, have more clients than fit in a row.
    const clients = (day: number) => (isFull || day % 17 === 0 || day === 29 ? 2_100 : 50);
    perDay(site, (day) =>
      Array.from({ length: clients(day) }, (_, at) => `client-${String(at + day).padStart(4, "0")}`),
    );
    // Each day is added to its month's totals before the following days end.
    expect(site.all("SELECT DISTINCT month FROM usage_months")).toHaveLength(2);
    expect(months(site)).toEqual(sumFromHours(site));
    for (const [from, to] of [
      [NOVEMBER, NOVEMBER + 24 * 33],
      [NOVEMBER + 5, NOVEMBER + 24 * 33 - 3],
      [NOVEMBER, NOVEMBER + 24 * 10],
    ] as const) {
      expect(months(site, from, to)).toEqual(sumFromHours(site, from, to));
    }
  });

  it("are deleted when the month's first day expires, and the remaining days still count", () => {
    const site = createSite();
    perDay(site, () => ["a"]);
    site.collector.flush(NOVEMBER + 24 * 410);
    expect(months(site)).toEqual(sumFromHours(site));
    expect(months(site)[0]).toBe(`${NOVEMBER} a ${(30 * 31 - 10 * 11) / 2}`);
    expect(site.collector.flush(NOVEMBER + 24 * 500)).toBe(false);
    expect(site.all("SELECT * FROM usage_months")).toEqual([]);
  });

  it("list a bounded number of clients, and sum the rest as others", () => {
    const site = createSite();
    // The first four days have too many clients. After that, a few of the same clients return.
    const clients = (day: number) => (day < 4 ? 26_000 : 1_000);
    perDay(site, (day) => Array.from({ length: clients(day) }, (_, at) => `${day % 4}-${at}`), 9);
    const found = site.collector.read({ from: NOVEMBER, to: JANUARY, by: "month" });
    expect(found.length).toBeLessThan(100_000);
    expect(found.map(([key]) => key)).toContain("others");
    const all = Array.from({ length: 9 }, (_, day) => clients(day) * (day + 1));
    expect(sumAllowed(found)).toBe(all.reduce((sum, day) => sum + day));
    // The returning clients have the most usage. Their usage from before the overflow may be counted under
    // others.
    const often = found.filter(([key]) => /^0-\d{1,3}$/.test(key)).map(([, , admitted]) => admitted);
    expect([often.length, Math.min(...often)]).toEqual([1_000, 5 + 9]);
    const query = { from: NOVEMBER, to: JANUARY, by: "month", key: "0-7" } as const;
    expect(site.collector.read(query)).toEqual([["0-7", NOVEMBER, 1 + 5 + 9, 0, null, undefined]]);
  });
});

it("no journal row exceeds 2 MB, however many clients are reported at once", () => {
  const site = createSite();
  const books = Array.from({ length: 5 }, (_, index) => new UsageBuffer(`isolate-${index}`));
  for (const buffer of books) {
    use(buffer, FRIDAY, 19_000, "é".repeat(128));
  }
  site.collector.ingest(
    books.flatMap((buffer) => buffer.takePartsToSend()),
    FRIDAY,
  );
  const [row] = site.all("SELECT MAX(LENGTH(CAST(parts AS BLOB))) AS longest FROM usage_journal");
  expect(row?.longest).toBeLessThan(2_000_000);
  site.collector = site.restart();
  expect(readTotal(site)).toBe(5 * 19_000);
});

it("the sequence numbers of 70,000 isolates are stored in rows below 2 MB, and survive a restart", () => {
  const site = createSite();
  const sources = Array.from({ length: 70_000 }, (_, index) => index.toString(16).padStart(16, "0"));
  const report = (seq: number) =>
    site.collector.ingest(
      sources.map((source) => ({ source, seq, hour: FRIDAY, rows: [["a", 1, 0]] as const })),
      FRIDAY,
    );
  report(1);
  site.collector.flush(FRIDAY);
  const [row] = site.all("SELECT MAX(LENGTH(value)) AS longest FROM usage_state");
  expect(row?.longest).toBeLessThan(2_000_000);
  site.collector = site.restart();
  report(1);
  report(2);
  expect(readTotal(site)).toBe(2 * sources.length);
});

it("a collector whose tables were dropped starts again", () => {
  const site = createSite();
  expect(site.collector.flush(FRIDAY)).toBe(false);
  for (const table of ["usage", "usage_journal", "usage_state"]) {
    site.all(`DROP TABLE ${table}`);
  }
  site.collector.ingest([{ source: "a", seq: 1, hour: FRIDAY, rows: [["a", 1, 0]] }], FRIDAY);
  expect(readTotal(site)).toBe(1);
});

describe("random keys beyond a maximum are counted as others", () => {
  /** Customers that send a request every ten seconds. From the second round on, many one-off clients join them. */
  class Crowd {
    readonly buffer = new UsageBuffer("isolate");
    readonly #customers: number;
    readonly #oneOffs: number;
    rounds = 0;
    total = 0;

    constructor(customers: number, oneOffs: number) {
      this.#customers = customers;
      this.#oneOffs = oneOffs;
    }

    sendRound(at: number): void {
      for (let one = 1; one <= this.#customers; one += 1) {
        this.#count(one, `customer-${one}`, at);
      }
      for (let one = 0; this.rounds > 0 && one < this.#oneOffs; one += 1) {
        this.#count(1_000 + this.total, this.total.toString(16).padStart(16, "0"), at);
      }
      this.rounds += 1;
    }

    #count(lo: number, key: string, at: number): void {
      const found = this.buffer.find(lo, lo, epochMs(at));
      this.buffer.add(found < 0 ? this.buffer.insert(lo, lo, { key }) : found, 1, true);
      this.total += 1;
    }

    /** Checks that each customer's usage and the total are complete. */
    check(used: readonly UsageResultRow[]): void {
      const customers = used.filter(([key]) => key.startsWith("customer"));
      expect(customers.map(([, , admitted]) => admitted)).toEqual(Array(this.#customers).fill(this.rounds));
      expect(sumAllowed(used)).toBe(this.total);
    }
  }

  // At 1,000 keys per second, the state is steady from the second minute on. NEW_KEYS=1000 runs that, and
  // takes minutes.
  it.each([[isFull ? 10 : 2, Number(process.env.NEW_KEYS ?? cases(30)), 20]])(
    "the collectors' storage stays bounded for %i hours of %i new keys per second, and %i customers keep exact counts",
    (hours, perSecond, customers) => {
      const sites = [createSite(), createSite()] as const;
      const crowd = new Crowd(customers, 10 * perSecond);
      for (let at = FRIDAY * HOUR_MS; at < (FRIDAY + hours) * HOUR_MS; at += 10_000) {
        const hour = Math.floor(at / HOUR_MS);
        crowd.sendRound(at);
        const parts = crowd.buffer.takePartsToSend();
        for (const { collector } of sites) {
          crowd.buffer.acknowledge(collector.ingest(parts, hour)[crowd.buffer.source] ?? 0);
        }
        if (at % HOUR_MS !== 0) {
          continue;
        }
        synchronize(sites, hour);
        for (const site of sites) {
          const [journal] = site.all("SELECT SUM(LENGTH(parts)) AS size FROM usage_journal");
          expect(Number(journal?.size)).toBeLessThan(1_000_000);
          const [days] = site.all(
            "SELECT MAX(clients) AS most FROM (SELECT COUNT(*) AS clients FROM usage GROUP BY day)",
          );
          expect(Number(days?.most)).toBeLessThan(1_110_000);
          // A restarted collector reads the journal again.
          site.collector = site.restart();
        }
      }
      for (const { collector } of sites) {
        // More than a million clients do not fit into one report.
        const query = { from: FRIDAY, to: FRIDAY + 24, by: "month" } as const;
        const pages: (readonly UsageResultRow[])[] = [];
        for (let after = ALL_KEYS.after; after !== ALL_KEYS.through;) {
          const keys = { after, through: collector.findPageEnd(query, after) };
          pages.push(collector.read({ ...query, large: { kind: "page", keys } }));
          after = keys.through;
        }
        crowd.check(pages.flat());
      }
    },
    3_600_000,
  );

  it("an isolate's buffer stays bounded while no collector is reachable", () => {
    const crowd = new Crowd(50, 10_000);
    for (let at = FRIDAY * HOUR_MS; at < (FRIDAY + 0.1) * HOUR_MS; at += 10_000) {
      crowd.sendRound(at);
      crowd.buffer.takePartsToSend();
    }
    const site = createSite();
    let rows = 0;
    for (
      let parts = crowd.buffer.takePartsToSend();
      parts.length > 0;
      parts = crowd.buffer.takePartsToSend()
    ) {
      for (const part of parts) {
        rows += part.rows.length;
      }
      crowd.buffer.acknowledge(site.collector.ingest(parts, FRIDAY)[crowd.buffer.source] ?? 0);
    }
    expect(rows).toBeLessThan(100_100);
    crowd.check(site.collector.read({ from: FRIDAY, to: FRIDAY + 24, by: "month" }));
  });
});

describe("costs that add up to more than 2^53", () => {
  const transmit = (parts: readonly UsagePart[]) => parseUsageParts(JSON.stringify(parts));

  it.each([true, false])(
    "do not keep other clients' usage from the collectors (allowed: %s)",
    (isAllowed) => {
      const [buffer, { collector }] = [new UsageBuffer("isolate"), createSite()];
      for (let round = 0; round < 1_100; round += 1) {
        use(buffer, FRIDAY);
        const found = buffer.find(2, 2, epochMs(FRIDAY * HOUR_MS));
        const slot = found < 0 ? buffer.insert(2, 2, { key: "large" }) : found;
        for (let request = 0; request < 1_000; request += 1) {
          buffer.add(slot, LIMIT_MAX, isAllowed);
        }
        const parts = transmit(buffer.takePartsToSend());
        expect(parts).toHaveLength(1);
        collector.ingest(parts, FRIDAY);
        buffer.acknowledge(round + 1);
      }
      // The total is now beyond SQLite's integers too.
      collector.flush(FRIDAY);
      for (const by of ["hour", "day", "month"] as const) {
        expect(collector.read({ from: FRIDAY, to: FRIDAY + 2, by }).map(([, , allowed]) => allowed)).toEqual([
          1_100,
          isAllowed ? expect.any(Number) : 0,
        ]);
      }
    },
  );

  it("leave the row of the other clients readable", () => {
    const max = Number.MAX_SAFE_INTEGER;
    const rows = foldIntoOthers(
      [
        ["a", max, max],
        ["b", max, max],
      ],
      () => false,
    );
    expect(transmit([{ source: "isolate", seq: 1, hour: FRIDAY, rows }])).toHaveLength(1);
  });
});

it("an owner's book does not grow with the number of corrections", () => {
  let buffer: Book | undefined;
  for (let index = 0; index < 100; index += 1) {
    buffer = addToBook(buffer, 1, [index % 2 === 0 ? 3 : -2], epochMs(1));
  }
  expect(buffer?.entries.map(([, , cost]) => cost)).toEqual([150, -100]);
});

it("a collector catches up on a large backlog in several replies", () => {
  const sites = [createSite(), createSite()] as const;
  const rows = Array.from({ length: 1_000 }, (_, client) => [`${client}`, 1, 0, "x".repeat(200)] as const);
  for (let seq = 1; seq <= 40; seq += 1) {
    sites[0].collector.ingest([{ source: "a", seq, hour: FRIDAY, rows }], FRIDAY);
  }
  synchronize(sites, FRIDAY);
  expect(readTotal(sites[1])).toBeLessThan(40_000);
  for (let reply = 1; reply < 20; reply += 1) {
    synchronize(sites, FRIDAY);
  }
  expect(readTotal(sites[1])).toBe(40_000);
});

it("a report compares only the hours of its range", () => {
  const { collector } = createSite();
  for (const seq of [1, 2, 3]) {
    collector.ingest([{ source: "a", seq, hour: FRIDAY + seq, rows: [["ann", 1, 0]] }], FRIDAY + seq);
  }
  const { checksums = {} } = runAtOnce(collector.scan({ from: FRIDAY + 2, to: FRIDAY + 3, by: "day" }));
  expect(Object.keys(checksums)).toEqual([`${FRIDAY + 2}`]);
});

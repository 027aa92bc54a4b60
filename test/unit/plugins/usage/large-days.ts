/** A collector with very small steps, and the usage that it must report. */
import { expect } from "vitest";
import { Collector } from "../../../../plugins/usage/collector.ts";
import { HOUR_MS } from "../../../../plugins/usage/logic/parts.ts";
import type { UsageQuery, UsageResultRow } from "../../../../plugins/usage/logic/usage-query.ts";
import { runAtOnce } from "../../../../plugins/usage/steps.ts";
import { MemoryDatabase } from "../../../../simulation/simulator/database.ts";

export const STEP_ROWS = 4;
export const JANUARY = Date.UTC(2027, 0) / HOUR_MS;
/** In this hour, the first two days are completed, and have to be added to their month. */
export const NOW = JANUARY + 4 * 24 + 12;
export const MONTH: UsageQuery = { from: JANUARY, to: NOW + 1, by: "month" };

export const toKey = (client: number): string => client.toString(16).padStart(2, "0");

/** Returns each key's allowed cost. */
export function sumByKey(rows: readonly UsageResultRow[]): Record<string, number> {
  const sums: Record<string, number> = {};
  for (const [key, , allowed] of rows) {
    sums[key] = (sums[key] ?? 0) + allowed;
  }
  return sums;
}

export class LargeDays {
  readonly database = new MemoryDatabase();
  readonly expected: Record<string, number> = {};
  collector: Collector = this.restart();
  #seq = 0;

  /** Two days have these clients, in two hours each. No day has been added to the month yet. */
  constructor(clients = 14) {
    for (const hour of [3, 9, 24 + 3, 24 + 9]) {
      const all = Array.from({ length: clients }, (_, client) => client);
      this.use(JANUARY + hour, all);
    }
  }

  restart(): Collector {
    this.collector = new Collector(this.database, undefined, STEP_ROWS);
    return this.collector;
  }

  /** A client's cost is its number plus 1. */
  use(hour: number, clients: readonly number[]): void {
    const rows = clients.map((client) => [toKey(client), client + 1, 0] as const);
    this.#seq += 1;
    this.collector.ingest([{ source: `source ${this.#seq}`, seq: 1, hour, rows, hasSplit: true }], hour);
    for (const [key, cost] of rows) {
      this.expected[key] = (this.expected[key] ?? 0) + cost;
    }
  }

  /** An owner delivers usage of each completed day. */
  useLate(client: number, collector: Pick<Collector, "ingestHeld"> = this.collector): void {
    const [key, at] = [toKey(client), NOW * HOUR_MS];
    const entries = [[1, JANUARY + 3, 100, []] as const, [2, JANUARY + 27, 100, []] as const];
    collector.ingestHeld({
      key,
      label: null,
      owner: "",
      account: key,
      version: at,
      at,
      isOpen: false,
      entries,
    });
    this.expected[key] = (this.expected[key] ?? 0) + 200;
  }

  erase(client: number, collector: Pick<Collector, "deleteClient"> = this.collector): void {
    collector.deleteClient(toKey(client), NOW);
    delete this.expected[toKey(client)];
  }

  /** Flushes, and runs at most this many further steps. Returns the number that it has run. */
  work(stepsMax = 1_000, hour = NOW): number {
    this.collector.flush(hour);
    let steps = 0;
    for (; steps < stepsMax && this.collector.hasBacklog; steps += 1) {
      this.collector.compact();
    }
    return steps;
  }

  /** Checks the month's sums, and that the stored checksums and totals are those of the table. */
  expectExact(): void {
    const { rows, checksums } = runAtOnce(this.collector.scan(MONTH));
    expect(sumByKey(rows)).toEqual(this.expected);
    expect(checksums).toEqual(runAtOnce(this.collector.scan({ ...MONTH, by: "day" })).checksums);
    expect(sumByKey(runAtOnce(this.collector.readOverview(MONTH)))).toEqual(this.expected);
  }

  /** Finishes the backlog, and checks that the month has both days and that no draft is left. */
  expectFinished(): void {
    this.work();
    this.expectExact();
    expect(this.database.exec("SELECT DISTINCT month FROM usage_months")).toEqual([{ month: JANUARY }]);
    expect(this.database.exec("SELECT name, value FROM usage_state WHERE name LIKE 'summ%'")).toEqual([
      { name: "summed", value: String(JANUARY / 24 + 2) },
    ]);
  }
}

/** Each number of steps after which the backlog can be interrupted. */
export const INTERRUPTIONS = Array.from({ length: new LargeDays().work() + 1 }, (_, steps) => steps);

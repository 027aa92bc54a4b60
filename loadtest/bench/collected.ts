/** What a collector takes to say what clients used in a month: of a thousand clients, and of ten times as many. */
import { DatabaseSync } from "node:sqlite";
import { Collector } from "../../plugins/usage/collector.ts";
import { median } from "./interleave.ts";
import { atMost, type Context, type Outcome, outcome, tabulate } from "./part.ts";

const HOURS = 24;
const DAYS = 30;
/** The first hour of a month, since 1970. */
const FIRST = Date.UTC(2026, 10) / 3_600_000;
const CLIENTS = [1_000, 10_000] as const;
/** An answer is short beside what a machine's load changes: so many for each round that is asked for. */
const ROUNDS = 10;
/** What a person waits without looking at the clock, ms. */
const ANSWER_MAX = 1_000;
/** What ten times as much may take. */
const RATIO_MAX = 10;

/** A month in which each client came on every day. */
function collectorOf(clients: number): Collector {
  const file = new DatabaseSync(":memory:");
  const collector = new Collector({
    // Rows are read one by one, as an object reads them.
    exec: (query, ...bindings) => {
      const statement = file.prepare(query);
      const rows = query.startsWith("SELECT") ? statement.iterate(...bindings) : statement.all(...bindings);
      return rows as Iterable<Record<string, unknown>>;
    },
  });
  for (let day = 0; day < DAYS; day += 1) {
    const hour = FIRST + day * HOURS + 12;
    const rows = Array.from({ length: clients }, (_, at) => [`client-${at}`, 1 + at, at % 3] as const);
    collector.ingest([{ source: "bench", seq: day + 1, hour, rows }], hour);
  }
  collector.flush(FIRST + DAYS * HOURS);
  return collector;
}

/** In turn, so that whatever slows the machine down slows both: one answer for many clients, and as many as take as long for few. */
export async function bench({ rounds, progress }: Context): Promise<Outcome> {
  const collectors = CLIENTS.map((clients, at) => {
    const collector = collectorOf(clients);
    progress((at + 1) / (CLIENTS.length + 1));
    const took: number[] = [];
    return { clients, collector, times: Math.max(...CLIENTS) / clients, took };
  });
  for (let round = 0; round < ROUNDS * rounds; round += 1)
    for (const { clients, collector, times, took } of collectors) {
      const start = performance.now();
      for (let time = 0; time < times; time += 1) {
        const { length } = collector.read({ from: FIRST, to: FIRST + DAYS * HOURS, by: "month" });
        if (length !== clients) throw new Error(`${length} of ${clients} clients were found`);
      }
      took.push((performance.now() - start) / times);
    }
  const answers = collectors.map(({ clients, took }) => ({ clients, ms: median(took) }));
  const [few, many] = answers.map(({ ms }) => ms) as [number, number];
  const table = tabulate(answers, { clients: ({ clients }) => `${clients}`, ms: ({ ms }) => ms.toFixed(1) });
  return outcome(["What clients used in a month, as one collector answers", table], { answers }, [
    atMost("a month of 10,000 clients in ms", many, ANSWER_MAX),
    atMost("times as long for ten times the clients", many / few, RATIO_MAX),
  ]);
}

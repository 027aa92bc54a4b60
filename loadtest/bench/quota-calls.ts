/** Measures in virtual time the calls of a monthly quota beside a plain Durable Object, with few and with many customers. */
import { formatNumber } from "../../cli/terminal/columns.ts";
import { percentile } from "../../simulation/tools/statistics.ts";
import { buildBundle, type Globals } from "../../simulation/virtual-platform/bundle.ts";
import type { ObjectClass } from "../../simulation/virtual-platform/durable-object.ts";
import { sumCounts } from "../../simulation/virtual-platform/meter.ts";
import { POPS, type Pop } from "../../simulation/virtual-platform/places.ts";
import { Platform } from "../../simulation/virtual-platform/platform.ts";
import type { MeteredStorage } from "../../simulation/virtual-platform/storage.ts";
import { atMost, type Context, createOutcome, fixed, type Outcome, tabulate } from "./benchmark.ts";

const CUSTOMER_COUNTS = [10, 10_000] as const;
const MEASURED_CALLS = 500;
/** Even with 10 customers, an object hibernates between two of its calls. Otherwise that alone would make a difference. */
const PAUSE_MS = 2_000;

/** With many customers, a call may take this many times as long as with few. */
const GROWTH_MAX = 1.25;

const CALLS = [
  "limit, unlimited",
  "peek",
  "charge",
  "charge with a key",
  "reserveAll and settle",
  "charge, recorded",
  "usage by day",
  "topUp",
  "forget",
] as const;
type CallName = (typeof CALLS)[number];

/** `id` is unique to the call. */
type Calls = Readonly<Record<CallName, (customer: string, id: string) => Promise<unknown>>>;

interface Variant {
  loadObjectClass(globals: Globals): ObjectClass;
  loadWorker(globals: Globals, platform: Platform): Calls;
}

/** The part of the package that is measured. */
interface Package {
  readonly KeyOwner: ObjectClass;
  createLimiter(options: object): Record<
    "limit" | "peek" | "charge" | "usage" | "topUp" | "forget",
    (...args: unknown[]) => Promise<unknown>
  > & {
    reserveAll(keys: object): Promise<{ settle(costs: object): Promise<boolean> }>;
  };
}

const createOnecount = (bundle: (globals: Globals) => unknown): Variant => ({
  loadObjectClass: (globals) => (bundle(globals) as Package).KeyOwner,
  loadWorker(globals) {
    const quota = { limit: 1e9, window: "month" };
    const rules = {
      billed: { ...quota, usage: true },
      requests: quota,
      tokens: { ...quota, limits: { enterprise: "unlimited" } },
    };
    const limiter = (bundle(globals) as Package).createLimiter({ rules });
    return {
      "limit, unlimited": (key) => limiter.limit("tokens", key, { plan: "enterprise" }),
      peek: (key) => limiter.peek("tokens", key, { plan: "free" }),
      charge: (key) => limiter.charge("tokens", key, 500),
      "charge with a key": (key, id) => limiter.charge("tokens", key, 500, { idempotencyKey: id }),
      async "reserveAll and settle"(key) {
        const reservation = await limiter.reserveAll({ requests: key, tokens: { key, cost: 4_000 } });
        return reservation.settle({ tokens: 500 });
      },
      "charge, recorded": (key) => limiter.charge("billed", key, 500),
      "usage by day": (key) => limiter.usage("billed", key, { by: "day" }),
      topUp: (key) => limiter.topUp("billed", key, 500),
      forget: (key) => limiter.forget("billed", key),
    };
  },
});

/** It keeps the counters of both rules in one row, and each idempotency key in a row that it never deletes. */
class PlainObject {
  readonly #kv: MeteredStorage["kv"];

  constructor({ storage }: { storage: MeteredStorage }) {
    this.#kv = storage.kv;
  }

  add(cost: number, id?: string): number {
    const used = Number(this.#kv.get("used") ?? 0);
    if (cost === 0 || (id !== undefined && this.#kv.get(id) !== undefined)) {
      return used;
    }
    if (id !== undefined) {
      this.#kv.put(id, cost);
    }
    this.#kv.put("used", used + cost);
    return used + cost;
  }
}

const PLAIN: Variant = {
  loadObjectClass: () => PlainObject,
  loadWorker(_, { env }) {
    const add = async (key: string, cost: number, id?: string) =>
      env.KEY_OWNER.getByName(`key.${key}`).add?.(cost, id);
    return {
      "limit, unlimited": (key) => add(key, 1),
      peek: (key) => add(key, 0),
      charge: (key) => add(key, 500),
      "charge with a key": (key, id) => add(key, 500, id),
      "reserveAll and settle": (key) => add(key, 4_000).then(() => add(key, -3_500)),
      // One read or one write stands for each of these, because the plain object would keep everything in its row.
      "charge, recorded": (key) => add(key, 500),
      "usage by day": (key) => add(key, 0),
      topUp: (key) => add(key, -500),
      forget: (key) => add(key, -1),
    };
  },
};

/** Each figure is for one call. `ms` is the median. */
interface Figures {
  readonly ms: number;
  readonly calls: number;
  readonly rows: number;
}

async function measure(variant: Variant, customers: number): Promise<Map<CallName, Figures>> {
  const platform = new Platform(1, variant.loadObjectClass);
  const { clock, errors, onError } = platform;
  const worker = platform.load((globals) => variant.loadWorker(globals, platform));
  const isolate = { place: POPS[0] as Pop };

  async function run(name: CallName, count: number, pauseMs: number): Promise<number[]> {
    const latencies: number[] = [];
    for (let index = 0; index < count; index += 1) {
      const start = clock.now;
      const record = (): number => latencies.push(clock.now - start);
      clock.at(start, isolate, () =>
        worker[name](`u${index % customers}`, `job-${index}`).then(record, onError),
      );
      await clock.runUntil(start + pauseMs);
    }
    await clock.runUntil(clock.now + 10_000);
    if (latencies.length < count) {
      throw errors[0] ?? new Error(`a call of ${name} did not end`);
    }
    return latencies;
  }

  // Every customer gets counters under all rules, and a usage record.
  await run("reserveAll and settle", customers, 20);
  await run("charge, recorded", customers, 20);
  platform.freeMemory();

  const figures = new Map<CallName, Figures>();
  for (const name of CALLS) {
    platform.takeMeter();
    const latencies = await run(name, MEASURED_CALLS, PAUSE_MS);
    const { calls, rowsWritten } = sumCounts(Object.values(platform.takeMeter()));
    figures.set(name, {
      ms: percentile(
        latencies.sort((a, b) => a - b),
        0.5,
      ),
      calls: calls / MEASURED_CALLS,
      rows: rowsWritten / MEASURED_CALLS,
    });
  }
  return figures;
}

export async function bench({ progress }: Context): Promise<Outcome> {
  const onecount = createOnecount(await buildBundle());
  const rows: { name: CallName; customers: number; own: Figures; plain: Figures }[] = [];
  for (const [index, customers] of CUSTOMER_COUNTS.entries()) {
    const [own, plain] = [await measure(onecount, customers), await measure(PLAIN, customers)];
    rows.push(
      ...CALLS.map((name) => ({
        name,
        customers,
        own: own.get(name) as Figures,
        plain: plain.get(name) as Figures,
      })),
    );
    progress((index + 1) / CUSTOMER_COUNTS.length);
  }

  const goals = CALLS.map((name) => {
    const [few = Number.NaN, many = Number.NaN] = rows
      .filter((row) => row.name === name)
      .map(({ own }) => own.ms);
    return atMost(
      `${name}: with many customers, at most ${GROWTH_MAX} times the latency`,
      many / few,
      GROWTH_MAX,
    );
  });
  const table = tabulate(rows, {
    "": ({ name }) => name,
    customers: ({ customers }) => formatNumber(customers),
    "median ms": ({ own, plain }) => `${own.ms.toFixed(0)} (${plain.ms.toFixed(0)})`,
    calls: ({ own, plain }) => `${fixed(own.calls)} (${fixed(plain.calls)})`,
    "rows written": ({ own, plain }) => `${fixed(own.rows)} (${fixed(plain.rows)})`,
  });
  const heading = "The calls of a monthly quota in virtual time. A plain Durable Object is in parentheses.";
  return createOutcome([heading, table], { calls: rows }, goals);
}

/** Clients whose next request depends on earlier responses. `send.ts` sends requests at fixed times instead. */
import { drawBelow, type Random, seededRandom } from "../../../../simulation/tools/random.ts";
import { Deployment } from "../../support/deployment.ts";
import type { Isolate } from "../../support/isolate.ts";
import { getBundle } from "../../support/package.ts";
import { SEED } from "../../support/seed.ts";
import { type Arrival, type Exchange, getPop, OTHER_TRAFFIC, type Setup } from "./case.ts";
import { createWorker } from "./onecount.ts";
import { sendArrivals, type Worker } from "./send.ts";

export class Client {
  readonly site: Deployment<Worker>;
  readonly setup: Setup;
  readonly random: Random;
  /** The requests that have got a response, in the order of their responses. */
  readonly exchanges: Exchange[] = [];
  readonly #isolates: (Isolate<Worker> | undefined)[] = [];
  readonly #pending: Promise<unknown>[] = [];
  readonly #start: number;

  constructor(site: Deployment<Worker>, setup: Setup, seed: number) {
    this.site = site;
    this.setup = setup;
    this.random = seededRandom(seed);
    this.#start = site.now;
  }

  get allowed(): readonly Exchange[] {
    return this.exchanges.filter(({ isAllowed }) => isAllowed);
  }

  /** Sends a request, by default to a random isolate, and waits for the response. */
  async send(fields: Partial<Arrival> = {}): Promise<Exchange> {
    const { site, setup } = this;
    const { isolate = drawBelow(this.random, setup.isolates) } = fields;
    const target = this.#isolates[isolate] ?? site.startIsolate(getPop(setup, isolate));
    this.#isolates[isolate] = target;

    const atMs = site.now - this.#start;
    const [sent] = await sendArrivals(
      site,
      [{ client: 0, cost: 1, ...fields, isolate, atMs: 0 }],
      () => target,
    );
    const exchange = { ...(sent as Exchange), atMs };
    if (exchange.client !== OTHER_TRAFFIC) {
      this.exchanges.push(exchange);
    }
    return exchange;
  }

  /** Sends a request without waiting. It gets no response if its isolate is evicted first. */
  start(fields: Partial<Arrival> = {}): void {
    const ignoreEviction = (error: Error): void => {
      if (error.message !== "The isolate was evicted") {
        throw error;
      }
    };
    this.#pending.push(this.send(fields).catch(ignoreEviction));
  }

  /** Sends each isolate a request that no rule matches. */
  sendOtherTraffic(): void {
    for (let isolate = 0; isolate < this.setup.isolates; isolate += 1) {
      this.start({ isolate, client: OTHER_TRAFFIC });
    }
  }

  /** Waits for the responses to all requests that were started. */
  async drain(): Promise<void> {
    await Promise.all(this.#pending.splice(0));
  }

  /** The next request to this isolate starts a new one. */
  evict(isolate: number): void {
    this.#isolates[isolate]?.evict();
    this.#isolates[isolate] = undefined;
  }
}

/** Runs a scenario against the shipped bundle. Each `run` selects another world, whose clock starts at midnight. */
export async function runClient<T>(
  setup: Pick<Setup, "rules" | "isolates"> & Partial<Setup>,
  run: number,
  scenario: (client: Client) => Promise<T>,
): Promise<T> {
  const seed = 1_000 * SEED + run;
  const full: Setup = { api: "middleware", pops: Math.min(4, setup.isolates), ...setup };
  const site = new Deployment<Worker>(
    { seed, start: "2027-01-05T00:00:00Z", worker: (scope) => createWorker(scope, full) },
    await getBundle({}),
  );
  try {
    return await scenario(new Client(site, full, seed));
  } finally {
    site.close();
  }
}

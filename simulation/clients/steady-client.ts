/** A client uses 80 or 95 % of its limit for many windows, with random gaps between its requests. */
import { type Client, DRAIN_MS, setUpScenario } from "./client.ts";
import { assignPops, forSeeds, percent, type Row, type Scenario, sumBy } from "./scenario.ts";
import type { OpenClientWorld } from "./world.ts";

export interface SteadyOptions {
  readonly limit: number;
  /** The share of the limit that the client uses. */
  readonly share: number;
  readonly isolates: readonly string[];
  readonly seed: number;
  /** The length of the run in windows. The default is `STEADY_WINDOWS`. */
  readonly windows?: number;
}

const WINDOW_MS = 60_000;
export const STEADY_WINDOWS = 20;

/** Returns the client, which has recorded the results. */
export function runSteadyClient(open: OpenClientWorld, options: SteadyOptions): Client {
  const { limit, share, isolates, seed, windows = STEADY_WINDOWS } = options;
  const rules = [{ window: `${WINDOW_MS / 1_000}s`, limit }];
  const { world, random, drawIsolate, client } = setUpScenario(open, { rules, isolates, seed });
  const end = world.now + windows * WINDOW_MS;
  while (world.now < end) {
    client.send(drawIsolate());
    world.runUntil(world.now + (WINDOW_MS / (limit * share)) * (0.5 + random()));
  }
  world.runUntil(world.now + DRAIN_MS);
  return client;
}

interface SteadyCase {
  readonly isolates: number;
  readonly limit: number;
  readonly share: number;
}

const STEADY_CLIENTS: readonly SteadyCase[] = [1, 4, 10].flatMap((isolates) =>
  [20, 60, 300].flatMap((limit) => [0.8, 0.95].map((share) => ({ isolates, limit, share }))),
);

const runSeeds = (
  open: OpenClientWorld,
  seeds: number,
  { isolates, limit, share }: SteadyCase,
): readonly Client[] =>
  forSeeds(seeds, (seed) => runSteadyClient(open, { limit, share, isolates: assignPops(isolates), seed }));

function createRow({ isolates, limit, share }: SteadyCase, clients: readonly Client[]): Row {
  const requests = sumBy(clients, (client) => client.requests);
  const waits = clients.flatMap((client) => client.waits).sort((a, b) => a - b);
  return {
    isolates,
    limit,
    used: `${100 * share} %`,
    waited: percent(waits.length, requests),
    median: `${Math.round(waits[waits.length >> 1] ?? 0)} ms`,
    longest: `${Math.round(waits.at(-1) ?? 0)} ms`,
    rejected: percent(
      sumBy(clients, ({ denied }) => denied),
      requests,
    ),
    "falsely rejected": percent(
      sumBy(clients, ({ falseRejections }) => falseRejections),
      requests,
    ),
    "calls per 1,000": Math.round((1_000 * sumBy(clients, ({ world }) => world.calls)) / requests),
  };
}

export const STEADY_CLIENT: Scenario = {
  description:
    "Waits and rejections of a client at 80 or 95 % of its limit, over 20 windows. No rejection should be false.",
  seeds: 3,
  table: (open, seeds) => STEADY_CLIENTS.map((steady) => createRow(steady, runSeeds(open, seeds, steady))),
};

/** Draws ordinary rules and traffic from a seed. */

import { drawBelow, type Random, seededRandom, seedFor } from "../../../../simulation/tools/random.ts";
import { isPlainRun } from "../../../length.ts";
import {
  type Arrival,
  type Case,
  getAllowance,
  getCapacity,
  getCost,
  getMarginMs,
  type Rule,
  type Setup,
  WINDOWS_MS,
} from "./case.ts";

export const pick = <const T>(random: Random, values: readonly T[]): T =>
  values[drawBelow(random, values.length)] as T;

function drawRule(random: Random, api: Setup["api"]): Rule {
  if (api === "middleware" && random() < 0.15) {
    return { algorithm: "concurrent", limit: pick(random, [1, 2, 5, 20]), window: "1s" };
  }
  const algorithm = pick(random, ["sliding-window", "sliding-window", "fixed-window", "token-bucket"]);
  // Such a bucket can refill within one round trip.
  if (algorithm === "token-bucket" && random() < 0.35) {
    return { algorithm, limit: pick(random, [10, 30, 100]), window: "1s", burst: pick(random, [1, 2, 5]) };
  }
  const limit = pick(random, [1, 1, 2, 3, 5, 10, 11, 20, 30, 60, 100, 300]);
  const window =
    algorithm === "fixed-window" && random() < 0.3
      ? pick(random, ["day", "month"])
      : pick(random, ["1s", "1s", "1s", "2s", "10s", "10s", "1m", "1m", "15m", "1h", "24h", "30d"]);
  return {
    algorithm,
    limit,
    window,
    ...(algorithm === "token-bucket" &&
      random() < 0.5 && {
        burst: pick(random, [1, Math.min(5, 3 * limit), Math.ceil(limit / 4), 2 * limit]),
      }),
    ...pick(random, [{}, {}, { exact: true }, { exact: true }, { exact: false }]),
    ...(random() < 0.2 && { on_failure: "closed" }),
    ...(random() < 0.3 && { hasCosts: true }),
  };
}

/** The fastest traffic that keeps to a rule: `size` requests in each `periodMs`. */
interface Pace {
  readonly size: number;
  readonly periodMs: number;
}

function getPace(rule: Rule, costMax: number): Pace {
  const capacity = getCapacity(rule);
  return {
    size: Math.floor(capacity / getCost(rule, costMax)),
    periodMs: Math.ceil((WINDOWS_MS[rule.window] * capacity) / rule.limit) + 1,
  };
}

/** A client sends for many round trips, even if its bucket refills within one. */
const RUN_MIN_MS = 3_000;

/** Returns the times of one client's requests. A `load` above 1 exceeds the limit. */
function drawTimes(random: Random, { size, periodMs }: Pace, marginMs: number, countMax: number): number[] {
  const load = pick(random, [0.3, 0.85, 0.95, 1, 1, 1.5, 2.9, 10]);
  const shape = pick(random, ["steady", "steady", "bursts", "random"]);
  // A small bucket refills within the margin. A client that left the margin would stay far below that bucket's rate.
  const leavesMargin = load <= 1 && (periodMs > marginMs || load === 1);
  const gapMs = (periodMs + (leavesMargin ? marginMs : 0)) / size / load;
  const burstSize = Math.ceil(size * Math.max(1, load) * pick(random, [0.5, 1]));
  const length = Math.min(
    countMax,
    Math.ceil(Math.max(Math.max(15, 3 * size) * Math.max(1, load), RUN_MIN_MS / gapMs)),
  );
  let atMs = random() * periodMs;
  return Array.from({ length }, (_, index) => {
    if (shape === "steady") {
      atMs += gapMs;
    } else if (shape === "random") {
      atMs -= gapMs * Math.log(1 - random());
    } else if (index % burstSize === 0) {
      atMs += burstSize * gapMs;
    }
    return Math.floor(atMs);
  });
}

function drawClient(random: Random, setup: Setup, client: number, countMax: number): Arrival[] {
  const capacities = setup.rules.filter(({ hasCosts }) => hasCosts).map(getCapacity);
  const costMax =
    capacities.length === 0 ? 1 : Math.ceil(Math.min(...capacities) * pick(random, [0.05, 0.3, 1]));
  const costMin = pick(random, [1, costMax]);
  const pace = setup.rules
    .map((rule) => getPace(rule, costMax))
    .reduce((a, b) => (a.periodMs / a.size > b.periodMs / b.size ? a : b));
  const first = drawBelow(random, setup.isolates);
  const routing = pick(random, ["random", "random", "in turn", "mostly one"]);
  const drawIsolate = (index: number): number => {
    if (routing === "in turn") {
      return (first + index) % setup.isolates;
    }
    return routing === "mostly one" && random() < 0.9 ? first : drawBelow(random, setup.isolates);
  };
  return drawTimes(random, pace, getMarginMs(setup), countMax).map((atMs, index) => ({
    atMs,
    client,
    isolate: drawIsolate(index),
    cost: costMin + drawBelow(random, costMax - costMin + 1),
  }));
}

/** Many clients arrive at one isolate at once, and half a second later at the next. */
function drawCrowd({ rules, isolates }: Setup, firstClient: number): Arrival[] {
  // Only these rules promise to ask their owners in a flood of new clients.
  const size = rules.every((rule) => getAllowance(rule) === 0 || rule.on_failure === "closed") ? 250 : 40;
  return [0, 1].flatMap((round) =>
    Array.from({ length: size }, (_, index) => ({
      atMs: 500 * round,
      client: firstClient + index,
      isolate: round % isolates,
      cost: 1,
    })),
  );
}

/** Neither includes the crowd. */
export const CLIENTS_MAX = 4;
const REQUESTS_MAX = 600;

export function drawCase(seed: number): Case {
  const random = seededRandom(seedFor(seed, "case"));
  const api = pick(random, ["middleware", "middleware", "call", "call", "job"]);
  const isolates = pick(random, [1, 1, 2, 3, 4, 4, 8, 1 + drawBelow(random, 30)]);
  const setup: Setup = {
    rules: Array.from({ length: pick(random, [1, 1, 2]) }, () => drawRule(random, api)),
    api,
    isolates,
    pops: Math.min(isolates, pick(random, [1, 2, 4])),
  };
  const clients = pick(random, [1, 1, 2, CLIENTS_MAX]);
  const arrivals = Array.from({ length: clients }, (_, client) =>
    drawClient(random, setup, client, REQUESTS_MAX / clients),
  ).flat();
  if (random() < 0.08) {
    arrivals.push(...drawCrowd(setup, clients));
  }
  return { ...setup, arrivals: arrivals.sort((a, b) => a.atMs - b.atMs) };
}

/**
 * `SEED=7` replays one case, and `SEED=1000 SEEDS=500` runs 500 cases from that seed on.
 * @param rare seeds that reach rare states. They run unless `SEED` is set.
 */
export function listSeeds(defaultCount: number, rare: readonly number[] = []): number[] {
  const count = isPlainRun ? Math.ceil(defaultCount / 3) : defaultCount;
  const { SEED, SEEDS = SEED === undefined ? count : 1 } = process.env;
  const seeds = Array.from({ length: Number(SEEDS) }, (_, index) => Number(SEED ?? 1) + index);
  return SEED === undefined && !isPlainRun ? [...seeds, ...rare] : seeds;
}

export const describeCase = (seed: number, { arrivals, ...setup }: Case): string =>
  `SEED=${seed}: ${arrivals.length} requests under ${JSON.stringify(setup)}`;

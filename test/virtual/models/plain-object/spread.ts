/** Cases in which one client reaches up to 300 isolates, under a rule with the default settings. */
import { drawBelow, seededRandom, seedFor } from "../../../../simulation/tools/random.ts";
import { type Arrival, type Case, type Exchange, OTHER_TRAFFIC, type Rule, WINDOWS_MS } from "./case.ts";
import { pick } from "./draw.ts";

export interface Spread {
  readonly rule: Rule;
  /** The client's rate, as a multiple of its limit. */
  readonly load: number;
  /** The number of isolates that run at one time. */
  readonly isolates: number;
  /**
   * - `new`: starts with the client's first request to it.
   * - `quiet`: gets another request in each window, and is disconnected most of the time.
   * - `idle`: has served one request before the run, and gets no others.
   * - `busy`: is connected to its hub whenever the client arrives.
   * - `short-lived`: is replaced after `lifetimeMs`.
   */
  readonly kind: "new" | "quiet" | "idle" | "busy" | "short-lived";
  readonly lifetimeMs?: number;
  readonly pops?: number;
  readonly windows?: number;
}

const WINDOWS = 12;
const REQUESTS_PER_WINDOW_MAX = 200;
/** By then, the quiet isolates have disconnected. */
const START_MS = 40_000;
/** An isolate that is being replaced has this long to finish its requests. */
const DRAIN_MS = 3_000;

/** @param isLarge false limits the case to a size that suits `npm test` */
export function drawSpread(seed: number, isLarge: boolean): Spread {
  const random = seededRandom(seedFor(seed, "spread"));
  const window = pick(random, ["1m", "1m", "15m", "1h", "24h"]);
  const algorithm = pick(random, ["sliding-window", "sliding-window", "fixed-window", "token-bucket"]);
  const load = pick(random, isLarge ? [0.5, 0.9, 2, 2, 3, 5, 10] : [0.9, 2]);
  const limits = (isLarge ? [20, 20, 30, 100] : [20]).filter(
    (limit) => limit * load <= REQUESTS_PER_WINDOW_MAX,
  );
  return {
    rule: { algorithm, window, limit: pick(random, limits) },
    load,
    isolates: pick(random, isLarge ? [1, 4, 30, 100, 300, 300] : [4, 30]),
    kind: (["new", "quiet", "busy", "short-lived"] as const)[seed % 4] ?? "new",
    // Each isolate loads the bundle, so a run has at most a few thousand.
    lifetimeMs: WINDOWS_MS[window] * pick(random, [2, 5]),
    pops: pick(random, [1, 1, 4]),
  };
}

export function buildSpreadCase(spread: Spread, seed: number): Case {
  const { rule, load, isolates, kind, lifetimeMs = 0, pops = 1, windows = WINDOWS } = spread;
  const random = seededRandom(seedFor(seed, "arrivals"));
  const gapMs = WINDOWS_MS[rule.window] / (load * rule.limit);
  const arrivals: Arrival[] = [];
  const evictionsMs = new Map<number, number>();
  const addOther = (atMs: number, isolate: number) =>
    arrivals.push({ atMs, isolate, client: OTHER_TRAFFIC, cost: 1 });
  for (let isolate = 0; isolate < isolates; isolate++) {
    if (kind === "quiet" || kind === "idle") {
      addOther(0, isolate);
    }
    if (kind !== "quiet") {
      continue;
    }
    for (let window = 0; window < windows; window++) {
      addOther(Math.floor(START_MS + (window + random()) * WINDOWS_MS[rule.window]), isolate);
    }
  }
  for (let index = 0; index < windows * load * rule.limit; index++) {
    const atMs = Math.floor(START_MS + (index + random()) * gapMs);
    let isolate = drawBelow(random, isolates);
    if (kind === "busy") {
      addOther(atMs - 1_000, isolate);
    }
    if (kind === "short-lived") {
      const phase = isolate / isolates;
      const generation = Math.floor(atMs / lifetimeMs + phase);
      isolate += generation * isolates;
      evictionsMs.set(isolate, (generation + 1 - phase) * lifetimeMs + DRAIN_MS);
    }
    arrivals.push({ atMs, isolate, client: 0, cost: 1 });
  }
  arrivals.sort((a, b) => a.atMs - b.atMs);
  return { rules: [rule], api: "middleware", isolates, pops, arrivals, evictionsMs };
}

/** Returns what the client got from its third window on, as a multiple of its limit. */
export function getSustainedMultiple(
  { rule, windows = WINDOWS }: Spread,
  exchanges: readonly Exchange[],
): number {
  const fromMs = START_MS + 2 * WINDOWS_MS[rule.window];
  const allowed = exchanges.filter(
    ({ client, atMs, isAllowed }) => client === 0 && isAllowed && atMs >= fromMs,
  );
  return allowed.length / (rule.limit * (windows - 2));
}

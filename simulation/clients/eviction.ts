/**
 * An isolate is evicted while it may hold a lease, and the client continues at other isolates. Measures how much quota
 * the client loses, and how many requests wait for a revocation that gets no reply.
 */
import { drawBelow } from "../tools/random.ts";
import { getPeakInAnyInterval } from "./bound.ts";
import { setUpScenario } from "./client.ts";
import { WITH_LEASES } from "./rule-cases.ts";
import type { OpenClientWorld } from "./world.ts";

export interface EvictionOptions {
  readonly limit: number;
  readonly isolates: readonly string[];
  /** The time between two requests, ±50 %. */
  readonly everyMs: number;
  /** Whether the client waits for each response. */
  readonly isSequential?: boolean;
  readonly seed: number;
}

export interface EvictionResult {
  /** The part of the limit that the client could not use within the window. */
  readonly lost: number;
  readonly longWaits: number;
}

const WINDOW_MS = 60_000;
/** Longer than any round trip to the owner, including a successful revocation. */
const LONG_MS = 400;
/** The pause before the eviction, in which the requests in flight are decided. */
const PAUSE_MS = 500;

export function runEviction(open: OpenClientWorld, options: EvictionOptions): EvictionResult {
  const { limit, isolates, everyMs, isSequential = false, seed } = options;
  const rules = [{ ...WITH_LEASES, window: `${WINDOW_MS / 1_000}s`, align: "clock", limit, threshold: 4 }];
  const { world, random, client } = setUpScenario(open, { rules, isolates, seed });
  const start = world.now;
  const requestsBeforeEviction = 1 + drawBelow(random, Math.ceil(limit / 2));
  while (client.requests < 2 * limit && world.now < start + WINDOW_MS - PAUSE_MS) {
    if (client.requests === requestsBeforeEviction) {
      world.runUntil(world.now + PAUSE_MS);
      world.evict(0);
    }
    const at = client.requests < requestsBeforeEviction ? 0 : 1 + drawBelow(random, isolates.length - 1);
    if (isSequential) {
      client.sendAndWait(at);
    } else {
      client.send(at);
    }
    world.runUntil(world.now + everyMs * (0.5 + random()));
  }
  world.runUntil(start + WINDOW_MS);
  return {
    lost: Math.max(0, limit - getPeakInAnyInterval(WINDOW_MS, client.admitted)),
    longWaits: client.waits.filter((wait) => wait > LONG_MS).length,
  };
}

export const PACES: readonly Pick<EvictionOptions, "everyMs" | "isSequential">[] = [
  { everyMs: 12 },
  { everyMs: 100 },
  { everyMs: 12, isSequential: true },
];

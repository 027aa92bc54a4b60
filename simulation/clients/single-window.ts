/**
 * One client sends 0.9, 1.0 or 1.3 times its limit within a window, in several traffic patterns. No request may be
 * rejected while the allowed and in-flight requests are below the limit.
 */
import { drawBelow } from "../tools/random.ts";
import { type Client, DRAIN_MS, setUpScenario } from "./client.ts";
import { type RuleCase, WITH_LEASES, WITHOUT_LEASES } from "./rule-cases.ts";
import type { ClientWorldOptions, OpenClientWorld, RequestOptions } from "./world.ts";

export interface SingleWindowOptions extends ClientWorldOptions {
  readonly pattern: Pattern;
  readonly requests: number;
  /** Draws each request. By default, a request costs 1 and matches all rules. */
  readonly draw?: RuleCase["draw"];
}

export interface Pattern {
  /** `sequential` waits for each response, `page` sends bursts, and `open` sends at a fixed rate without waiting. */
  readonly kind: "sequential" | "page" | "open";
  readonly everyMs: number;
}

export const PATTERNS: readonly Pattern[] = [
  { kind: "sequential", everyMs: 2 },
  { kind: "sequential", everyMs: 12 },
  { kind: "sequential", everyMs: 50 },
  { kind: "page", everyMs: 1_000 },
  { kind: "open", everyMs: 100 },
];

/** The requests in one burst. */
const BURST_SIZE = 8;

/** Returns the client, which has recorded the results. */
export function runSingleWindow(open: OpenClientWorld, options: SingleWindowOptions): Client {
  const { pattern, requests, draw = (): RequestOptions => ({}) } = options;
  const { kind, everyMs } = pattern;
  const { world, random, drawIsolate, client } = setUpScenario(open, options);
  const start = world.now;
  const send = (): void => client.send(drawIsolate(), draw(random));
  while (client.requests < requests) {
    const { requests: sent } = client;
    if (kind === "open") {
      world.runUntil(start + (sent + random()) * everyMs);
      send();
    } else if (kind === "page") {
      world.runUntil(start + (sent / BURST_SIZE) * everyMs);
      for (let index = 0; index < Math.min(BURST_SIZE, requests - sent); index += 1) {
        send();
      }
    } else {
      client.sendAndWait(drawIsolate(), draw(random));
      world.runUntil(world.now + everyMs);
    }
  }
  world.runUntil(world.now + DRAIN_MS);
  return client;
}

const MINUTE = { window: "60s", align: "clock" } as const;

export const SINGLE_WINDOW_CASES: readonly RuleCase[] = [
  { name: "sliding window", rules: (limit) => [{ ...MINUTE, ...WITH_LEASES, limit }] },
  {
    name: "fixed window",
    rules: (limit) => [{ ...MINUTE, ...WITH_LEASES, limit, algorithm: "fixed-window" }],
  },
  {
    name: "token bucket",
    rules: (limit) => [{ ...MINUTE, ...WITH_LEASES, limit, algorithm: "token-bucket" }],
  },
  {
    name: "costs 1 to 3",
    rules: (limit) => [{ ...MINUTE, ...WITH_LEASES, limit }],
    draw: (random) => ({ cost: 1 + drawBelow(random, 3) }),
  },
  {
    // A request that the first rule rejects must not be charged to the second.
    name: "two rules",
    rules: (limit) => [
      { ...MINUTE, ...WITH_LEASES, limit: Math.ceil(limit / 2) },
      { ...MINUTE, ...WITH_LEASES, limit },
    ],
    draw: (random) => ({ rules: random() < 0.5 ? [0, 1] : [1] }),
  },
  {
    // A request that the second rule rejects must not be charged to the first.
    name: "a second rule for some requests",
    rules: (limit) => [
      { ...MINUTE, ...WITHOUT_LEASES, limit: Math.ceil((2 * limit) / 3) },
      { ...MINUTE, ...WITHOUT_LEASES, limit: Math.ceil(limit / 6) },
    ],
    draw: (random) => ({ rules: random() < 0.5 ? [0, 1] : [0] }),
  },
  { name: "no leases", rules: (limit) => [{ ...MINUTE, ...WITHOUT_LEASES, limit }] },
];

export const SHARES: readonly number[] = [0.9, 1, 1.3];

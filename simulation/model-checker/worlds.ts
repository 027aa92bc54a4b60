/**
 * The worlds of the model checker, cheapest first. An owner grants no leases under a limit below 4, so only grace
 * causes revocations there, and the worlds with leases have a limit of 4. With windows of 10 s, several of the core's
 * timeouts coincide, which saves clock jumps.
 */
import type { WorldSpec } from "./scripts.ts";

/** The owner decides every request. */
const exact = (limit: number, more: object = {}): object => ({ limit, window: "10s", exact: true, ...more });
/** The default threshold: an isolate allows requests locally, up to the limit. */
const inexact = (limit: number, more: object = {}): object => ({
  limit,
  window: "10s",
  exact: false,
  ...more,
});
/** The first request is allowed locally. The second sends a lease request, and grace covers it and the third. */
const grace = (limit: number, more: object = {}): object =>
  inexact(limit, { threshold: 2, grace: 2, ...more });

const each = (...rules: readonly object[]): WorldSpec["rules"] => rules.map((rule) => [rule]);

const FIXED = { algorithm: "fixed-window" };
const BUCKET = { algorithm: "token-bucket" };
const BANS = { block_for: "30s" };
const LONG = { window: "10m" };
/** Under such small limits, every local decision sends a sample. That gives the largest worlds too many states. */
const NO_SAMPLES = { spread: "off" };

type Size = readonly [isolates: number, requests: number, pauses: number];

const world = (
  name: string,
  about: string,
  [isolates, requests, pauses]: Size,
  rules: WorldSpec["rules"],
  more: Partial<WorldSpec> = {},
): WorldSpec => ({ name, about, isolates, requests, pauses, rules, faults: {}, ...more });

export const WORLDS: readonly WorldSpec[] = [
  world(
    "return",
    "Limit 3 with `lease = 0`. After the four requests, the client returns once more.",
    [1, 4, 0],
    each(inexact(3, { lease: 0 })),
    { clientReturns: true },
  ),
  world(
    "retry",
    "Exact and inexact limits; the client retries at `Retry-After`",
    [2, 2, 1],
    each(exact(1), grace(3), exact(2), exact(1, BUCKET)),
    { clientReturns: true },
  ),
  world(
    "ban",
    "Limit 3 with `block_for`, with and without samples. After the four requests, the client gets banned at an extra isolate.",
    [1, 4, 0],
    each(inexact(3, { ...BANS, lease: 0, ...NO_SAMPLES }), inexact(3, { ...BANS, lease: 0 })),
    { banElsewhere: true },
  ),
  world(
    "edges",
    "Sliding window, fixed window and token bucket. The clock also jumps to 1 ms before each event.",
    [2, 2, 1],
    each(exact(1), exact(1, FIXED), exact(1, BUCKET), exact(4, FIXED)),
    { edges: true },
  ),
  world("day", "Limit 3 per calendar day, with grace", [1, 4, 1], each(grace(3, { window: "day" })), {
    edges: true,
  }),
  world(
    "day-costs",
    "Limit 2 per calendar day, without samples; requests cost 1 or 2",
    [1, 3, 1],
    each(inexact(2, { window: "day", ...NO_SAMPLES })),
    { edges: true, costs: [1, 2] },
  ),
  world(
    "old-usage",
    "Limit 2, without samples. The clock also jumps to the middle of a window, and to 1 ms before each event.",
    [1, 3, 2],
    each(grace(2, { grace: 0, ...NO_SAMPLES })),
    { midway: true, edges: true },
  ),
  world(
    "second-claim",
    "Limit 3, without samples; requests cost 1 or 2",
    [2, 3, 1],
    each(grace(3, { grace: 0, ...NO_SAMPLES })),
    { costs: [1, 2] },
  ),
  world(
    "costs",
    "Limits with a ban or with grace; requests cost 1 or 2",
    [1, 3, 2],
    each(inexact(2, BANS), grace(3, { grace: 0 }), grace(3)),
    {
      costs: [1, 2],
    },
  ),
  world(
    "kinds",
    "Exact limits with a fixed window, a token bucket, a ban or `lease = 0`",
    [1, 3, 2],
    each(exact(1, FIXED), exact(2, BUCKET), exact(1, { window: "20s", ...BANS }), exact(2, { lease: 0 })),
  ),
  world(
    "long",
    "Exact limit 1 per 10 minutes",
    [2, 3, 1],
    each(exact(1, LONG), exact(1, { ...LONG, ...BUCKET })),
    { slow: true },
  ),
  world(
    "slow",
    "Exact limits 1 and 2 for a client that is too slow for leases; it retries at `Retry-After`",
    [2, 3, 1],
    each(exact(1), exact(2), exact(1, FIXED), exact(2, BUCKET)),
    { slow: true, clientReturns: true },
  ),
  world("slow-faults", "Exact limit 1 for a client that is too slow for leases", [2, 2, 1], each(exact(1)), {
    slow: true,
    faults: { copy: 1, death: 1 },
  }),
  world("copy", "Exact limits 1 and 4", [2, 2, 1], each(exact(1), exact(4)), { faults: { copy: 1 } }),
  world("late", "Exact limit 1", [2, 2, 1], each(exact(1)), { faults: { late: 1 } }),
  world(
    "slow-late",
    "Exact limit 1, per 10 s and per 10 minutes, for a client that is too slow for leases",
    [2, 2, 1],
    each(exact(1), exact(1, { ...LONG, deadline: "2s" })),
    { slow: true, faults: { late: 1 } },
  ),
  world("unreachable", "Exact limit 1", [2, 2, 0], each(exact(1)), { faults: { loss: 2 } }),
  world("lost-leases", "Exact limit 4; costs 1 or 3", [2, 2, 1], each(exact(4)), {
    costs: [1, 3],
    faults: { death: 1 },
  }),
  world(
    "two-rules",
    "Two rules with exact limits 1 and 2. The second has `block_for`, so the owners are asked one after the other.",
    [2, 2, 1],
    [
      [exact(1), exact(1, { window: "20s", ...BANS })],
      [exact(1), exact(2, BANS)],
      [exact(2), exact(1, BANS)],
    ],
    { under: [[0, 1], [0], [1]] },
  ),
  world(
    "slow-two-rules",
    "Two rules with exact limit 1, whose owners are asked at once, for a client that is too slow for leases. Announcements arrive first.",
    [2, 2, 0],
    [[exact(1), exact(1, { window: "20s" })]],
    { slow: true, announcementsFirst: true, under: [[0, 1], [0], [1]] },
  ),
  world("leases", "Exact limit 4 with leases; requests cost 1 or 3", [2, 3, 1], each(exact(4)), {
    costs: [1, 3],
  }),
  world(
    "local",
    "Limits 2 and 3 with a local allowance, without samples",
    [2, 4, 1],
    each(inexact(2, NO_SAMPLES), inexact(3, NO_SAMPLES), grace(3, NO_SAMPLES)),
  ),
  world(
    "local-three",
    "Limit 3 with a local allowance, without samples",
    [3, 4, 1],
    each(inexact(3, NO_SAMPLES)),
  ),
  world(
    "midway",
    "Exact limit 3 and inexact limit 2. The clock also jumps to the middle of a window.",
    [2, 3, 2],
    each(exact(3), inexact(2)),
    {
      midway: true,
    },
  ),
  world("exact", "Exact limits 2 and 3", [3, 3, 2], each(exact(2), exact(3))),
  world("one", "Exact limit 1", [3, 3, 1], each(exact(1))),
  world(
    "local-faults",
    "Limit 2 with a local allowance, without samples",
    [2, 3, 2],
    each(inexact(2, NO_SAMPLES)),
    {
      faults: { loss: 1, death: 1 },
    },
  ),
  world("exact-faults", "Exact limit 1", [2, 2, 0], each(exact(1)), { faults: { loss: 1, death: 1 } }),
];

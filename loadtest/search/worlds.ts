/**
 * The worlds that are searched, the cheap ones first. Under a limit below 4 an owner lends nothing ahead, so recalls come of grace there, and
 * the worlds with loans have a limit of 4. In windows of 10 s several of the core's times fall together, which saves moments.
 */
import type { WorldSpec } from "./scripts.ts";

/** Every request asks its owner. */
const exact = (limit: number, more: object = {}): object => ({ limit, window: "10s", threshold: 1, ...more });
/** The defaults: an isolate admits silently up to the limit. */
const silent = (limit: number, more: object = {}): object => ({ limit, window: "10s", ...more });
/** One request is silent. The second asks, and it and the third pass on the grace. */
const grace = (limit: number, more: object = {}): object =>
  silent(limit, { threshold: 2, grace: 2, ...more });

const each = (...rules: readonly object[]): WorldSpec["rules"] => rules.map((rule) => [rule]);

const FIXED = { algorithm: "fixed-window" };
const BUCKET = { algorithm: "token-bucket" };
const BARS = { block_for: "30s" };
const LONG = { window: "10m" };

type Size = readonly [isolates: number, requests: number, pauses: number];

const world = (
  name: string,
  about: string,
  [isolates, requests, pauses]: Size,
  rules: WorldSpec["rules"],
  more: Partial<WorldSpec> = {},
): WorldSpec => ({ name, about, isolates, requests, pauses, rules, faults: {}, ...more });

export const WORLDS: readonly WorldSpec[] = [
  world("return", "`lease=0`; forgotten", [1, 4, 0], each(silent(3, { lease: 0 })), { encore: true }),
  world(
    "retry",
    "exact, grace; `Retry-After`",
    [2, 2, 1],
    each(exact(1), grace(3), silent(2, { strict: true }), exact(1, BUCKET)),
    { encore: true },
  ),
  world(
    "edges",
    "all algorithms; also 1 ms earlier",
    [2, 2, 1],
    each(exact(1), exact(1, FIXED), exact(1, BUCKET), exact(4, FIXED)),
    { edges: true },
  ),
  world("day", "grace; calendar day", [1, 4, 1], each(grace(3, { window: "day" })), { edges: true }),
  world(
    "costs",
    "`block_for`, grace; costs 1, 2",
    [1, 3, 2],
    each(silent(2, BARS), grace(3, { grace: 0 }), grace(3)),
    {
      costs: [1, 2],
    },
  ),
  world(
    "kinds",
    "fixed, bucket, `block_for`, `lease=0`",
    [1, 3, 2],
    each(exact(1, FIXED), exact(2, BUCKET), exact(1, { window: "20s", ...BARS }), exact(2, { lease: 0 })),
  ),
  world("long", "exact 1; 10 min", [2, 3, 1], each(exact(1, LONG), exact(1, { ...LONG, ...BUCKET }))),
  world("copy", "exact 1, 4", [2, 2, 1], each(exact(1), exact(4)), { faults: { copy: 1 } }),
  world("late", "exact 1; also 10 min", [2, 2, 1], each(exact(1), exact(1, { ...LONG, deadline: "2s" })), {
    faults: { late: 1 },
  }),
  world("away", "exact 1", [2, 2, 0], each(exact(1)), { faults: { loss: 2 } }),
  world("lost-loans", "as `loans`", [2, 2, 1], each(exact(4)), {
    costs: [1, 3],
    faults: { death: 1 },
  }),
  world(
    "two-rules",
    "two, exact 1, 2",
    [2, 2, 1],
    [
      [exact(1), exact(1, { window: "20s" })],
      [exact(1), exact(2)],
      [exact(2), exact(1)],
    ],
    { under: [[0, 1], [0], [1]] },
  ),
  world("loans", "exact 4; costs 1, 3", [2, 3, 1], each(exact(4)), { costs: [1, 3] }),
  world("silent", "default 2, 3; grace", [3, 4, 1], each(silent(2), silent(3), grace(3))),
  world("midway", "exact 3, default 2; mid-window", [2, 3, 2], each(exact(3), silent(2)), {
    midway: true,
  }),
  world("exact", "exact 2, 3", [3, 3, 2], each(exact(2), exact(3))),
  world("one", "exact 1", [3, 3, 1], each(exact(1))),
  world("silent-faults", "default 2", [2, 3, 2], each(silent(2)), { faults: { loss: 1, death: 1 } }),
  world("exact-faults", "exact 1", [2, 2, 0], each(exact(1)), { faults: { loss: 1, death: 1 } }),
];

/** Tests the scenarios themselves. An exact limiter must pass all of them, and a limiter with a bug must fail. */

import { expect, it } from "vitest";
import { replayAccessLog } from "../../../../simulation/clients/access-log.ts";
import { runEviction } from "../../../../simulation/clients/eviction.ts";
import { runRetry } from "../../../../simulation/clients/retry-after.ts";
import { assignPops } from "../../../../simulation/clients/scenario.ts";
import {
  runSequentialRequests,
  SEQUENTIAL_CASES,
} from "../../../../simulation/clients/sequential-requests.ts";
import {
  PATTERNS,
  runSingleWindow,
  SINGLE_WINDOW_CASES,
} from "../../../../simulation/clients/single-window.ts";
import { runSteadyClient, STEADY_WINDOWS } from "../../../../simulation/clients/steady-client.ts";
import {
  ALGORITHMS,
  attackWindowBoundaries,
  BOUNDARY_COUNT,
  createRule,
} from "../../../../simulation/clients/window-boundaries.ts";
import {
  getWithinLimitOptions,
  runWithinLimit,
  WITHIN_LIMIT_CASES,
  WITHIN_LIMIT_WINDOWS,
} from "../../../../simulation/clients/within-limit.ts";
import type { OpenClientWorld } from "../../../../simulation/clients/world.ts";
import { cases } from "../../../length.ts";
import { type Bug, createReferenceLimiter } from "./reference-limiter.ts";

/** Returns the number of violations, which is 0 for a correct limiter. */
type Check = (open: OpenClientWorld) => number;

const seed = 3;
const isolates = assignPops(4);
const sum = (values: readonly number[]): number => values.reduce((all, value) => all + value, 0);

const checkSequential: Check = (open) =>
  sum(
    SEQUENTIAL_CASES.map(
      ({ rules, draw }) => runSequentialRequests(open, { rules: rules(20), paceMs: 5, seed, draw }).wrong,
    ),
  );

const checkSingleWindow: Check = (open) =>
  sum(
    SINGLE_WINDOW_CASES.flatMap(({ rules, draw }) =>
      PATTERNS.map((pattern) => {
        const options = { rules: rules(20), isolates, pattern, requests: 26, seed, draw };
        return runSingleWindow(open, options).falseRejections;
      }),
    ),
  );

const checkWithinLimit: Check = (open) =>
  sum(
    WITHIN_LIMIT_CASES.flatMap((testCase) =>
      [1, 10].map(
        (allowed) =>
          runWithinLimit(open, {
            ...getWithinLimitOptions(testCase, allowed, 4, cases(WITHIN_LIMIT_WINDOWS)),
            seed,
          }).denied,
      ),
    ),
  );

const checkBoundaries: Check = (open) =>
  sum(
    ALGORITHMS.flatMap((algorithm) =>
      [1, 4].map((threshold) => {
        const rule = createRule(algorithm, 20, threshold);
        return Math.max(
          0,
          attackWindowBoundaries(open, {
            rule,
            isolates,
            burst: "all",
            seed,
            boundaries: cases(BOUNDARY_COUNT),
          }),
        );
      }),
    ),
  );

const createRetryCheck =
  (maxCost: number): Check =>
  (open) =>
    sum(
      ALGORITHMS.map((algorithm) => {
        const options = { rule: createRule(algorithm, 5, 1), isolates, maxCost, seed };
        const { admitted, lateMs } = runRetry(open, options);
        return (admitted ? 0 : 1) + (lateMs > 1 ? 1 : 0);
      }),
    );

const windows = cases(STEADY_WINDOWS);
const checkSteady: Check = (open) =>
  runSteadyClient(open, { limit: 20, share: 0.95, isolates, seed, windows }).falseRejections;

const checkEviction: Check = (open) => runEviction(open, { limit: 20, isolates, everyMs: 100, seed }).lost;

const checkAccessLog: Check = (open) => {
  const log = Array.from({ length: 500 }, (_, n) => ({ client: n < 200 ? "a" : "b", at: 300 * n }));
  const { withinDenied, falseRejections } = replayAccessLog(open, { log, isolates, seed });
  return withinDenied + falseRejections;
};

const CHECKS: readonly (readonly [name: string, check: Check, detectedBugs: readonly Bug[]])[] = [
  [
    "sequential requests",
    checkSequential,
    ["allows one too few", "allows one too many", "charges rejected requests"],
  ],
  ["single window", checkSingleWindow, ["allows one too few", "charges rejected requests"]],
  ["within the limit", checkWithinLimit, ["allows one too few"]],
  ["window boundaries", checkBoundaries, ["allows one too many", "counts separately in each isolate"]],
  ["Retry-After", createRetryCheck(1), ["retry time too early", "retry time too late"]],
  ["Retry-After with costs", createRetryCheck(3), ["retry time too early", "retry time too late"]],
  ["steady client", checkSteady, ["allows one too few"]],
  ["eviction", checkEviction, ["allows one too few"]],
  ["access log", checkAccessLog, ["allows one too few"]],
];

it.each(CHECKS)('the scenario "%s" passes an exact limiter', (_, check) => {
  expect(check(createReferenceLimiter())).toBe(0);
});

it.each(CHECKS.flatMap(([name, check, bugs]) => bugs.map((bug) => ({ name, check, bug }))))(
  "the scenario $name detects the bug $bug",
  ({ check, bug }) => {
    expect(check(createReferenceLimiter(bug))).toBeGreaterThan(0);
  },
);

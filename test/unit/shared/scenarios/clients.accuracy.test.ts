/** Black-box tests of one client within a window, and at window boundaries. */
import { expect, it } from "vitest";
import { assignPops, forSeeds } from "../../../../simulation/clients/scenario.ts";
import {
  PACES_MS,
  runSequentialRequests,
  SEQUENTIAL_CASES,
} from "../../../../simulation/clients/sequential-requests.ts";
import { openSimulatedWorld as open } from "../../../../simulation/clients/simulated-world.ts";
import {
  PATTERNS,
  runSingleWindow,
  SHARES,
  SINGLE_WINDOW_CASES,
} from "../../../../simulation/clients/single-window.ts";
import {
  ALGORITHMS,
  attackWindowBoundaries,
  BOUNDARY_COUNT,
  createRule,
} from "../../../../simulation/clients/window-boundaries.ts";
import { cases, isFull } from "../../../length.ts";

for (const { name, rules, draw } of SEQUENTIAL_CASES) {
  it(`of sequential requests at one POP, exactly those that fit are allowed (${name})`, () => {
    const runs = [5, 20].flatMap((limit) =>
      PACES_MS.flatMap((paceMs) =>
        forSeeds(cases(3), (seed) => {
          const { wrong } = runSequentialRequests(open, { rules: rules(limit), paceMs, seed, draw });
          return { limit, paceMs, seed, wrong };
        }),
      ),
    );
    expect(runs.filter(({ wrong }) => wrong > 0)).toEqual([]);
  });
}

for (const { name, rules, draw } of SINGLE_WINDOW_CASES) {
  for (const isolates of [1, 4]) {
    it(`no request is falsely rejected within a window (${name}, isolates: ${isolates})`, () => {
      const runs = (isFull ? [5, 20, 60] : [5, 20]).flatMap((limit) =>
        PATTERNS.flatMap((pattern) =>
          SHARES.map((share) => {
            const requests = Math.ceil(share * limit);
            const world = { rules: rules(limit), isolates: assignPops(isolates), seed: 1 };
            const { falseRejections } = runSingleWindow(open, { ...world, pattern, requests, draw });
            return { limit, ...pattern, share, falseRejections };
          }),
        ),
      );
      expect(runs.filter(({ falseRejections }) => falseRejections > 0)).toEqual([]);
    });
  }
}

it("a cheap request is not rejected because of an expensive one that waits and is then rejected", () => {
  const { rules, draw } = SINGLE_WINDOW_CASES.find(({ name }) => name === "costs 1 to 3") ?? {};
  const pattern = { kind: "page", everyMs: 1_000 } as const;
  const failedRuns = [
    { limit: 60, seed: 237, requests: 78 },
    { limit: 300, seed: 4, requests: 270 },
  ].filter(({ limit, ...run }) => {
    const options = { ...run, rules: rules?.(limit) ?? [], isolates: assignPops(4), pattern };
    return runSingleWindow(open, { ...options, draw }).falseRejections > 0;
  });
  expect(failedRuns).toEqual([]);
});

for (const algorithm of ALGORITHMS) {
  for (const threshold of [1, 4]) {
    it(`bursts at window boundaries never exceed the maximum overshoot (${algorithm}, threshold ${threshold})`, () => {
      const runs = (["allowance", "all"] as const).flatMap((burst) =>
        [5, 20].flatMap((limit) =>
          [4, 10].map((isolates) => {
            const rule = createRule(algorithm, limit, threshold);
            const options = {
              rule,
              isolates: assignPops(isolates),
              burst,
              seed: 1,
              boundaries: cases(BOUNDARY_COUNT),
            };
            const excess = attackWindowBoundaries(open, options);
            return { burst, limit, isolates, excess };
          }),
        ),
      );
      expect(runs.filter(({ excess }) => excess > 0)).toEqual([]);
    });
  }
}

it("in bursts of eight requests across four POPs, no request waits longer than 0.5 s", () => {
  const pattern = { kind: "page", everyMs: 1_000 } as const;
  const runs = SINGLE_WINDOW_CASES.filter(({ name }) => name !== "two rules").flatMap(
    ({ name, rules, draw }) =>
      SHARES.flatMap((share) =>
        forSeeds(cases(8), (seed) => {
          const world = { rules: rules(60), isolates: assignPops(4), seed };
          const { longestWaitMs } = runSingleWindow(open, {
            ...world,
            pattern,
            requests: Math.ceil(60 * share),
            draw,
          });
          return { name, share, seed, longestWaitMs };
        }),
      ),
  );
  expect(runs.filter(({ longestWaitMs }) => longestWaitMs > 500)).toEqual([]);
});

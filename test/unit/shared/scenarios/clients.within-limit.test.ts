/** Black-box tests of clients that stay just below their limit. */
import { expect, it } from "vitest";
import { assignPops } from "../../../../simulation/clients/scenario.ts";
import { openSimulatedWorld as open } from "../../../../simulation/clients/simulated-world.ts";
import { runSteadyClient, STEADY_WINDOWS } from "../../../../simulation/clients/steady-client.ts";
import {
  getWithinLimitOptions,
  runWithinLimit,
  WITHIN_LIMIT_CASES,
  WITHIN_LIMIT_WINDOWS,
} from "../../../../simulation/clients/within-limit.ts";
import { cases } from "../../../length.ts";

const windows = cases(STEADY_WINDOWS);

for (const testCase of WITHIN_LIMIT_CASES) {
  it(`a client with evenly spaced requests within its limit is never rejected (${testCase.name})`, () => {
    const clients = [1, 4, 10].flatMap((isolates) => [1, 3, 10].map((allowed) => ({ allowed, isolates })));
    const runs = [...clients, { allowed: 60, isolates: 4 }].map(({ allowed, isolates }) => {
      const options = getWithinLimitOptions(testCase, allowed, isolates, cases(WITHIN_LIMIT_WINDOWS));
      const { denied } = runWithinLimit(open, { ...options, seed: 1 });
      return { allowed, isolates, denied };
    });
    expect(runs.filter(({ denied }) => denied > 0)).toEqual([]);
  });
}

it("a client at 80 % of its limit is never rejected, and few of its requests wait", () => {
  const runs = [1, 4].flatMap((isolates) =>
    [60, 300].map((limit) => {
      const options = { limit, share: 0.8, isolates: assignPops(isolates), seed: 1, windows: 20 };
      const { denied, waited, requests } = runSteadyClient(open, options);
      return { isolates, limit, denied, waited: waited / requests };
    }),
  );
  // A claimed client that is slow in each isolate waits whenever it has no lease there.
  const getMaxWaited = ({ limit, isolates }: (typeof runs)[number]) => (limit / isolates < 20 ? 0.03 : 0.01);
  expect(runs.filter((run) => run.denied > 0 || run.waited > getMaxWaited(run))).toEqual([]);
});

it("a client at 95 % of its limit has no false rejections", () => {
  const runs = [1, 4, 10].flatMap((isolates) =>
    [20, 60].map((limit) => {
      const options = { limit, share: 0.95, isolates: assignPops(isolates), seed: 1, windows };
      return { isolates, limit, falseRejections: runSteadyClient(open, options).falseRejections };
    }),
  );
  expect(runs.filter(({ falseRejections }) => falseRejections > 0)).toEqual([]);
});

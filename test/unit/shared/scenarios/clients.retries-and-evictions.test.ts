/** Black-box tests of retries, of an evicted isolate, and of a whole site's traffic. */
import { expect, it } from "vitest";
import { getMaxLeased } from "../../../../shared/rules/bounds/lease-limits.ts";
import { durationMs } from "../../../../shared/time.ts";
import { replayAccessLog } from "../../../../simulation/clients/access-log.ts";
import { PACES, runEviction } from "../../../../simulation/clients/eviction.ts";
import { runRetry } from "../../../../simulation/clients/retry-after.ts";
import { assignPops, forSeeds, type Log } from "../../../../simulation/clients/scenario.ts";
import { openSimulatedWorld as open } from "../../../../simulation/clients/simulated-world.ts";
import { ALGORITHMS, createRule } from "../../../../simulation/clients/window-boundaries.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { cases } from "../../../length.ts";

/** Retry-After has whole seconds. */
const SECOND_MS = 1_000;

for (const algorithm of ALGORITHMS) {
  for (const maxCost of [1, 3]) {
    it(`a retry at the time in Retry-After is allowed, and that time is at most 1 s late (${algorithm}, costs up to ${maxCost})`, () => {
      const runs = [1, 3, 5, 20, 60].flatMap((limit) =>
        [
          { isolates: 1, threshold: 4 },
          { isolates: 4, threshold: 1 },
        ].flatMap(({ isolates, threshold }) =>
          forSeeds(cases(8), (seed) => {
            const rule = createRule(algorithm, limit, threshold);
            const result = runRetry(open, { rule, isolates: assignPops(isolates), maxCost, seed });
            return { limit, isolates, seed, ...result };
          }),
        ),
      );
      expect(runs.filter(({ admitted, lateMs }) => !admitted || lateMs > SECOND_MS)).toEqual([]);
    });
  }
}

it("when an isolate is evicted, the client loses at most the maximum lease, and few requests wait long", () => {
  const runs = [2, 4].flatMap((isolates) =>
    [20, 60, 300].flatMap((limit) =>
      PACES.flatMap((pace) =>
        forSeeds(cases(5), (seed) => {
          const result = runEviction(open, { limit, isolates: assignPops(isolates), ...pace, seed });
          return { isolates, limit, ...pace, seed, ...result };
        }),
      ),
    ),
  );
  expect(runs.filter(({ lost, limit }) => lost > getMaxLeased(limit, durationMs(60_000)))).toEqual([]);
  // Only the requests of one second wait long. For a sequential client, that is at most one request.
  expect(runs.filter(({ longWaits, everyMs }) => longWaits > SECOND_MS / everyMs)).toEqual([]);
  expect(runs.filter(({ longWaits, isSequential }) => isSequential && longWaits > 1)).toEqual([]);
});

it("on a busy site, clients within the limit are never rejected, and no rejection is false", () => {
  const runs = [4, 2, 1].slice(0, cases(3)).map((isolates) => {
    const result = replayAccessLog(open, { log: generateLog(), isolates: assignPops(isolates), seed: 1 });
    const { withinDenied, falseRejections } = result;
    return { isolates, withinDenied, falseRejections };
  });
  expect(runs.filter((run) => run.withinDenied + run.falseRejections > 0)).toEqual([]);
});

/** Five minutes of traffic from people who occasionally load a page, and from a few scripts that exceed the limit. */
function generateLog(): Log {
  const random = seededRandom(1);
  const log: { client: string; at: number }[] = [];
  for (let client = 0; client < 40; client += 1) {
    const isScript = client % 10 === 0;
    for (let at = random() * 60_000; at < 300_000; at += isScript ? 1_600 * random() : 90_000 * random()) {
      for (let index = 0; index < (isScript ? 1 : 12); index += 1) {
        log.push({ client: `198.51.100.${client}`, at: at + 500 * random() });
      }
    }
  }
  return log.sort((a, b) => a.at - b.at);
}

/** `HEADERS = "near"`: a client gets at least two responses with quota headers before its first rejection. */
import { expect, it } from "vitest";
import type { Decision } from "../../../../../shared/isolate/decision.ts";
import { isNearLimit } from "../../../../../shared/isolate/response/headers.ts";
import { getRegion } from "../../../../../shared/places/region.ts";
import { World } from "../../../../../simulation/simulator/world.ts";
import { DEFAULT_POPS, resolvePops } from "../../../../../simulation/tools/pops.ts";
import { seededRandom } from "../../../../../simulation/tools/random.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";

const WINDOW_MS = 60_000;
/** Request rates, as multiples of the limit. */
const PACES = [1.5, 3, 10, 1_000];
const places = resolvePops(DEFAULT_POPS).map(({ city }) => ({
  ...city,
  region: getRegion(city.continent, city.longitude),
}));

/**
 * Returns whether each response before the first rejection has quota headers. The client sends sequential
 * requests to the isolates in turn.
 */
function listHeaderFlags(
  rule: { readonly limit: number },
  isolates: number,
  pace: number,
): readonly boolean[] {
  const rules = readRules([{ ...rule, window: `${WINDOW_MS}ms` }]);
  const world = new World({ rules, places, random: seededRandom(rule.limit) });
  const all = Array.from({ length: isolates }, (_, at) => world.createIsolate(at, { table: { sets: 16 } }));
  const decisions: Decision[] = [];
  while (decisions.at(-1)?.admitted !== false) {
    const sent = decisions.length;
    if (sent > 10 * rule.limit) {
      throw new Error(`${JSON.stringify(rule)} rejects nothing at ${pace} times its rate`);
    }
    const arrival = { client: "ip=a", rules: [0], cost: 1 };
    all[sent % isolates]?.request(arrival, ({ decision }) => decisions.push(decision as Decision));
    while (decisions.length === sent) {
      world.step();
    }
    world.runUntil(world.scheduler.now + WINDOW_MS / rule.limit / pace);
  }
  return decisions.slice(0, -1).map(({ quotas }) => quotas.some(isNearLimit));
}

// An isolate that counts locally does not know the total, so a small limit at four isolates needs a matching
// threshold.
it.each([
  [1, {}, [4, 5, 7, 20, 60]],
  [4, { threshold: "auto" }, [4, 5, 7, 20]],
  [4, {}, [40]],
])(
  "at least two responses before the first rejection have quota headers, at %i isolates with %j and limits of %j",
  (isolates, fields, limits) => {
    for (const algorithm of ["fixed-window", "sliding-window", "token-bucket"]) {
      for (const limit of limits) {
        for (const pace of PACES) {
          const rule = { limit, algorithm, ...fields };
          const hasHeaders = listHeaderFlags(rule, isolates, pace);
          const label = `${JSON.stringify(rule)} at ${pace} times its rate`;
          expect(hasHeaders.slice(0, Math.ceil(limit / 2) - 1), label).not.toContain(true);
          expect(hasHeaders.filter(Boolean).length, label).toBeGreaterThanOrEqual(2);
        }
      }
    }
  },
);

it("a client is near its limit at half of a token bucket's burst, which grows with the client's own limit", () => {
  const [bucket] = readRules([{ limit: 100, window: "1m", algorithm: "token-bucket", burst: 10 }]);
  const near = (limit: number, remaining: number): boolean | undefined =>
    bucket && isNearLimit({ rule: bucket, limit, remaining, resetAt: 0 as never });
  expect([near(100, 6), near(100, 5), near(1_000, 51), near(1_000, 50)]).toEqual([false, true, false, true]);
});

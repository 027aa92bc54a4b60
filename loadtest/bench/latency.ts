/**
 * Measures the latency that each limiter adds at POPs with realistic distances: Onecount with and without leases, one
 * Durable Object call per request, and `rate-limiter-flexible` with Redis. All keep their counters next to the first
 * POP. Their runs alternate.
 */
import { formatMs, formatNumber } from "../../cli/terminal/columns.ts";
import { estimateRoundTripMs } from "../../shared/places/distance.ts";
import { DEFAULT_POPS, resolvePops } from "../../simulation/tools/pops.ts";
import { seededRandom } from "../../simulation/tools/random.ts";
import type { Columns, Context, Outcome } from "./benchmark.ts";
import { createOutcome, fixed, NOISE_COLUMNS, range, tabulate } from "./benchmark.ts";
import {
  type LatencyLimiter,
  startNaive,
  startOnecount,
  startRedisLimiter,
  THRESHOLD,
} from "./latency-limiters.ts";
import { CLAIMED_CLIENT, LOAD, PATTERNS, type Pattern, type Run, runOnce } from "./latency-load.ts";
import { computeAddedLatency, getLatencyGoals, type LatencyFigure, type Round } from "./latency-results.ts";
import { ROUNDS_MIN } from "./options.ts";
import { findRedis, NO_REDIS } from "./redis-server.ts";
import { withScope } from "./scope.ts";

const [WITHOUT_LEASES, WITH_LEASES, REDIS] = ["Onecount without leases", "Onecount", "rate-limiter-flexible"];
/** The round trip from each POP to the first one, in ms. */
const ROUND_TRIPS_MS = resolvePops(DEFAULT_POPS).map(({ city }, _, [first]) =>
  estimateRoundTripMs(first?.city ?? city, city),
);
const POPS = DEFAULT_POPS.map((name, at) => ({ name, roundTripMs: ROUND_TRIPS_MS[at] as number }));

const COLUMNS: Columns<LatencyFigure> = {
  "": ({ pop }) => pop,
  limiter: ({ limiter }) => limiter,
  RTT: ({ roundTripMs }) => formatMs(roundTripMs),
  p50: ({ p50Ms }) => formatMs(p50Ms),
  "in RTT": ({ p50Ms, roundTripMs }) => fixed(p50Ms / roundTripMs),
  rounds: ({ spread }) => range(spread, formatMs),
  p99: ({ p99Ms }) => formatMs(p99Ms),
  requests: ({ requests }) => formatNumber(requests),
  baseline: ({ baselineMs }) => formatMs(baselineMs),
  ...NOISE_COLUMNS,
  "decided by": ({ decisions }) => Object.entries(decisions).flat().join(" "),
};

export const bench = (context: Context): Promise<Outcome> =>
  withScope(async (scope) => {
    // A round takes 18 s, much longer than in the other benchmarks.
    const rounds = Math.max(ROUNDS_MIN, Math.ceil(context.rounds / 2));
    const redis = findRedis();
    const limiters = Object.entries<LatencyLimiter>({
      [WITHOUT_LEASES]: await startOnecount(scope, 0),
      [WITH_LEASES]: await startOnecount(scope, "auto"),
      "one Durable Object call per request": await startNaive(scope),
      ...(redis !== undefined && { [REDIS]: await startRedisLimiter(scope, redis, ROUND_TRIPS_MS) }),
    }).map(([name, limiter]) => ({ name, limiter, random: seededRandom(1), runs: [] as Run[] }));
    // The client's owner is created at the first POP. The client then passes the threshold at every POP.
    for (const { limiter } of limiters) {
      for (const pop of POPS.keys()) {
        for (let n = 0; n < 2 * THRESHOLD; n++) {
          await limiter.limited(pop, CLAIMED_CLIENT);
        }
      }
    }
    for (let run = 0; run <= 2 * rounds; run++) {
      for (const { limiter, random, runs } of limiters) {
        scope.signal.throwIfAborted();
        runs.push(await runOnce(limiter, [...POPS.keys()], run, random));
        context.progress(run / (2 * rounds + 1));
      }
    }
    // The first run warms up the JIT compiler and the connections.
    const toRounds = (runs: readonly Run[]): readonly Round[] =>
      Array.from({ length: rounds }, (_, at) => [runs[2 * at + 1], runs[2 * at + 2]] as Round);
    const figures = (Object.keys(PATTERNS) as Pattern[]).flatMap((pattern) =>
      POPS.flatMap(({ name: pop, roundTripMs }, at) =>
        limiters.map(({ name, runs }) => ({
          pattern,
          limiter: name,
          pop,
          roundTripMs,
          ...computeAddedLatency(toRounds(runs), pattern, at),
        })),
      ),
    );
    const select = (name: string): LatencyFigure[] =>
      figures.filter(({ limiter, pattern }) => limiter === name || pattern === name);
    const skipped = redis === undefined ? [`${REDIS}: ${NO_REDIS}`] : [];
    const text = [
      `Added latency in ms, compared with a request that skips the limiter. The counters are next to ${DEFAULT_POPS[0]}.
p50 is the median of ${rounds} rounds. p99 covers the requests of all rounds.`,
      ...skipped.map((reason) => `SKIPPED ${reason}`),
      ...Object.entries(PATTERNS).map(
        ([pattern, title]) => `${title}\n${tabulate(select(pattern), COLUMNS, 2)}`,
      ),
    ];
    return createOutcome(
      text,
      { rounds, load: LOAD, pops: POPS, figures, skipped },
      getLatencyGoals(select(WITHOUT_LEASES), select(WITH_LEASES)),
    );
  });

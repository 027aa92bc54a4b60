/** Computes the added latency from a limiter's samples, and checks it against the goals. */
import { formatMs } from "../../cli/terminal/columns.ts";
import { median, percentile, sum } from "../../simulation/tools/statistics.ts";
import { atMost, type Goal } from "./benchmark.ts";
import { type Spread, type Summary, summarize } from "./interleave.ts";
import type { Pattern, Run } from "./latency-load.ts";

/** One round consists of two identical runs. */
export type Round = readonly [first: Run, second: Run];

export interface AddedLatency {
  readonly requests: number;
  /** The same server's response time without a limiter, as the median of the rounds. */
  readonly baselineMs: number;
  /** The time above `baselineMs`, as the median of the rounds' medians. `spread` is the range of those medians. */
  readonly p50Ms: number;
  readonly spread: Spread;
  /** The p99 of the requests of all rounds. */
  readonly p99Ms: number;
  /** The second run's median latency divided by the first's, including the baseline. It is 1 on an idle machine. */
  readonly same: Summary;
  /** The number of requests for each decision in `x-onecount`. It is empty for other limiters. */
  readonly decisions: Readonly<Record<string, number>>;
}

export interface LatencyFigure extends AddedLatency {
  readonly pattern: Pattern;
  readonly limiter: string;
  readonly pop: string;
  readonly roundTripMs: number;
}

/** Computes the latency that a limiter adds at one POP. */
export function computeAddedLatency(rounds: readonly Round[], pattern: Pattern, pop: number): AddedLatency {
  const samples = (runs: readonly Run[], of: keyof Run) =>
    runs.flatMap((run) => run[of]).filter((sample) => sample.pop === pop);
  const took = (runs: readonly Run[], of: keyof Run = pattern): number[] =>
    samples(runs, of).map((value) => value.ms);
  // A limiter that runs in this process has no baseline.
  const baselines = rounds.map((round) => median(took(round, "free")) || 0);
  const added = rounds.map((round, at) => took(round).map((value) => value - (baselines[at] as number)));
  const { median: p50Ms, spread } = summarize(added.map(median));
  const decisions: Record<string, number> = {};
  for (const { decision } of samples(rounds.flat(), pattern)) {
    if (decision !== "") {
      decisions[decision] = (decisions[decision] ?? 0) + 1;
    }
  }
  const same = summarize(rounds.map(([first, second]) => median(took([second])) / median(took([first]))));
  const all = added.flat();
  return {
    requests: all.length,
    baselineMs: median(baselines),
    p50Ms,
    spread,
    p99Ms: percentile(all, 0.99),
    same,
    decisions,
  };
}

/**
 * A sequential request waits for one round trip, plus processing time. Each client has only one lease request in
 * flight, so a concurrent request first waits for the rest of that one, which is half a round trip on average.
 */
const WAITS = [
  ["sequential", "sequential", "p50", 1, 5],
  ["random", "random arrivals", "p50", 1.6, 0],
  ["random", "random arrivals", "p99", 2, 25],
  ["inFlight", "concurrent", "p50", 1.6, 0],
  ["inFlight", "concurrent", "p99", 2, 25],
] as const;

const getWaitGoals = (figures: readonly LatencyFigure[], prefix = ""): readonly Goal[] =>
  figures.flatMap((figure) =>
    WAITS.filter(([pattern]) => pattern === figure.pattern).map(([, label, share, trips, slackMs]) => {
      const maxMs = trips * figure.roundTripMs + slackMs;
      const bound = `${trips} RTT${slackMs === 0 ? "" : ` + ${slackMs} ms`}, ${formatMs(maxMs)} ms`;
      return atMost(
        `${prefix}${label}, ${figure.pop}: ${share} at most ${bound}`,
        figure[`${share}Ms`],
        maxMs,
      );
    }),
  );

/** @param withoutLeases Onecount's results under a rule that makes every request of a claimed client wait */
export function getLatencyGoals(
  withoutLeases: readonly LatencyFigure[],
  withLeases: readonly LatencyFigure[],
): readonly Goal[] {
  const count = (isBelowThreshold: boolean, of: (figure: LatencyFigure) => number): number => {
    const figures = withoutLeases.filter(
      ({ pattern, requests }) => (pattern === "quiet") === isBelowThreshold && requests > 0,
    );
    return figures.length === 0 ? Number.NaN : sum(figures.map(of));
  };
  const waited = count(true, ({ requests, decisions }) => requests - (decisions.credit ?? 0));
  const degraded = count(false, ({ decisions }) => decisions.degraded ?? 0);
  const overlapping = withLeases.filter(({ pattern }) => pattern !== "sequential");
  return [
    atMost("requests below the threshold that were not decided locally", waited, 0),
    ...getWaitGoals(withoutLeases),
    atMost("requests that fell back to on_failure although the owner was reachable", degraded, 0),
    ...getWaitGoals(overlapping, "with leases, "),
  ];
}

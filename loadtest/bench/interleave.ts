/**
 * Compares variants on a noisy machine. Their runs alternate (A B … A B …), so that background load slows all of them
 * equally.
 *
 * Each round measures every variant twice. On an idle machine, the ratio of the two times (A/A) would be 1. Its
 * distance from 1 is the noise, and only a larger difference between two variants counts.
 */
import { median, sum } from "../../simulation/tools/statistics.ts";

export interface Variant {
  readonly name: string;
  /** The number of operations in one run. */
  readonly operations: number;
  readonly run: () => Promise<void>;
  /** Reads the CPU time of the server, in nanoseconds. */
  readonly now: () => number;
}

export interface InterleaveOptions {
  readonly rounds: number;
  /** The runs of each variant before the first round, which let the JIT compiler finish. */
  readonly warmUps: number;
  /**
   * The short runs that make up one measurement. They alternate with those of the other variants, because background
   * load changes faster than a measurement takes.
   */
  readonly slices: number;
  /** Receives the share of the runs that are done, from 0 to 1. */
  readonly progress?: (share: number) => void;
}

/** The hypothesis that one variant is faster than another. */
export interface Hypothesis {
  readonly faster: string;
  readonly slower: string;
}

/** The minimum and the maximum of some values. */
export interface Spread {
  readonly least: number;
  readonly most: number;
}

/** The typical value of the rounds, and their range. */
export interface Summary {
  readonly median: number;
  readonly spread: Spread;
}

/** Nanoseconds per operation. */
export interface Figure extends Summary {
  readonly name: string;
  /** The ratio of the variant's second measurement to its first. */
  readonly same: Summary;
}

export interface HypothesisResult extends Hypothesis {
  /** How many times as fast `faster` is, over all rounds. */
  readonly ratio: number;
  readonly spread: Spread;
  /** The larger noise of the two variants. */
  readonly noise: number;
  /** False if the difference between the variants is within the noise. */
  readonly beyondNoise: boolean;
}

export interface Interleaved {
  readonly rounds: number;
  readonly warmUps: number;
  readonly figures: readonly Figure[];
  readonly hypotheses: readonly HypothesisResult[];
}

/** Returns the largest distance from 1. The ratios 2 and 1/2 have the same distance. */
const getNoise = (ratios: readonly number[]): number =>
  Math.max(0, ...ratios.map((ratio) => Math.max(ratio, 1 / ratio) - 1));

export const summarize = (values: readonly number[]): Summary => ({
  median: median(values),
  spread: { least: Math.min(...values), most: Math.max(...values) },
});

/** Measures the variants, which must have different names, and tests the hypotheses. */
export async function interleave(
  variants: readonly Variant[],
  hypotheses: readonly Hypothesis[],
  { rounds, warmUps, slices, progress }: InterleaveOptions,
): Promise<Interleaved> {
  let done = 0;
  /** Runs the variants alternately, and returns each one's nanoseconds per operation. */
  const measureAll = async (runs: number): Promise<readonly number[]> => {
    const took = variants.map(() => 0);
    for (let run = 0; run < runs; run++) {
      for (const [at, variant] of variants.entries()) {
        took[at] = (took[at] ?? 0) + (await measureRun(variant)) / variant.operations;
        progress?.(++done / (variants.length * (warmUps + 2 * rounds * slices)));
        // Let the progress display update.
        await new Promise(setImmediate);
      }
    }
    return took.map((ns) => ns / runs);
  };
  await measureAll(warmUps);
  const measurements: (readonly [readonly number[], readonly number[]])[] = [];
  for (let round = 0; round < rounds; round++) {
    measurements.push([await measureAll(slices), await measureAll(slices)]);
  }
  /** Divides the sums of all rounds. A median would hide garbage collection, which occurs only in some rounds. */
  const divide = (dividends: readonly number[], divisors: readonly number[]): Summary => {
    const { spread } = summarize(dividends.map((value, at) => value / (divisors[at] as number)));
    return { median: sum(dividends) / sum(divisors), spread };
  };
  const getSeries = (name: string): { readonly both: readonly number[]; readonly same: Summary } => {
    const at = variants.findIndex((variant) => variant.name === name);
    if (at < 0) {
      throw new Error(`${name} is not one of the variants`);
    }
    const [first, second] = [
      measurements.map(([one]) => one[at] as number),
      measurements.map(([, two]) => two[at] as number),
    ];
    return { both: first.map((ns, round) => ns + (second[round] as number)), same: divide(second, first) };
  };
  const figures = variants.map(({ name }): Figure => {
    const { both, same } = getSeries(name);
    return { name, ...divide(both, Array(rounds).fill(2)), same };
  });
  const results = hypotheses.map((hypothesis): HypothesisResult => {
    const [faster, slower] = [getSeries(hypothesis.faster), getSeries(hypothesis.slower)];
    const { median: ratio, spread } = divide(slower.both, faster.both);
    const noise = getNoise([faster.same.median, slower.same.median]);
    return { ...hypothesis, ratio, spread, noise, beyondNoise: getNoise([ratio]) > noise };
  });
  return { rounds, warmUps, figures, hypotheses: results };
}

async function measureRun({ run, now }: Variant): Promise<number> {
  const start = now();
  await run();
  return now() - start;
}

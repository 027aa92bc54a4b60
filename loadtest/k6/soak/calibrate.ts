/** Raises the rate in short steps until the machine, or the cluster's main thread, reaches a target utilization. */

/** The utilization of a soak test, which is a typical target for a production server. */
export const TARGET_SHARE = 0.7;
/** Two runs at the same rate differ by about this much. */
const TOLERANCE = 0.02;
const RATE_FIRST = 20;
/** The largest factor between the rates of two steps. */
const RAISE_MAX = 2;
const STEPS_MAX = 10;
/** If a failed and a successful rate are within this factor, the capacity has been found. */
const CAPACITY_PRECISION = 1.1;
/** A rate that works for seconds may fail over minutes, so the test uses only this share of the capacity. */
const CAPACITY_SHARE = 0.9;

export interface Step {
  /** The iterations per second. */
  readonly rate: number;
  /** The utilization of all cores, or of the cluster's main thread if that is higher. From 0 to 1. */
  readonly share: number;
  /** Whether all of the script's thresholds passed. */
  readonly passed: boolean;
}

export type Next =
  | { readonly kind: "step"; readonly rate: number }
  /** `reached` is false if the cluster's capacity is exhausted below the target utilization. */
  | { readonly kind: "hold"; readonly rate: number; readonly reached: boolean }
  | { readonly kind: "failed" };

/** Chooses what to do after these steps, which are in chronological order. */
function chooseNext(steps: readonly Step[], target = TARGET_SHARE): Next {
  const latest = steps.at(-1);
  if (latest === undefined) {
    return { kind: "step", rate: RATE_FIRST };
  }
  const passed = steps.filter((step) => step.passed && step.share < target).sort((a, b) => a.rate - b.rate);
  const low = passed.at(-1);
  const high = steps
    .filter((step) => step !== low && step.rate > (low?.rate ?? 0))
    .sort((a, b) => a.rate - b.rate)[0];
  if (latest.passed && Math.abs(latest.share - target) <= TOLERANCE) {
    return { kind: "hold", rate: backOffIfNearFailure(latest.rate, steps), reached: true };
  }
  if (high === undefined) {
    return extrapolate(low ?? latest, passed.at(-2), steps.length, target);
  }
  if (high.passed) {
    return { kind: "hold", rate: interpolate(low, high, target), reached: true };
  }
  if (low === undefined) {
    return { kind: "failed" };
  }
  if (high.rate / low.rate <= CAPACITY_PRECISION || steps.length >= STEPS_MAX) {
    return { kind: "hold", rate: Math.ceil(CAPACITY_SHARE * low.rate), reached: false };
  }
  return { kind: "step", rate: Math.round((low.rate + high.rate) / 2) };
}

/** Lowers the rate if a slightly higher one has failed. */
const backOffIfNearFailure = (rate: number, steps: readonly Step[]): number =>
  steps.some((step) => !step.passed && step.rate <= CAPACITY_PRECISION * rate)
    ? Math.ceil(CAPACITY_SHARE * rate)
    : rate;

/** Extrapolates from the last two steps, or from zero and the only step. */
function extrapolate(low: Step, before: Step | undefined, done: number, target: number): Next {
  if (done >= STEPS_MAX) {
    return { kind: "hold", rate: low.rate, reached: false };
  }
  const [fromRate, fromShare] = before === undefined ? [0, 0] : [before.rate, before.share];
  const perRate = (low.share - fromShare) / (low.rate - fromRate);
  const wanted = perRate > 0 ? low.rate + (target - low.share) / perRate : Number.POSITIVE_INFINITY;
  return { kind: "step", rate: Math.ceil(Math.min(RAISE_MAX * low.rate, Math.max(low.rate + 1, wanted))) };
}

/** Interpolates between two steps. */
function interpolate(low: Step | undefined, high: Step, target: number): number {
  const [fromRate, fromShare] = low === undefined ? [0, 0] : [low.rate, low.share];
  const part = (target - fromShare) / (high.share - fromShare);
  return Math.max(1, Math.round(fromRate + part * (high.rate - fromRate)));
}

/** Tries rates until one is found. @param tryRate runs a rate for a few seconds */
export async function calibrate(
  tryRate: (rate: number) => Promise<Step>,
  target = TARGET_SHARE,
): Promise<{ readonly steps: readonly Step[]; readonly found: Exclude<Next, { kind: "step" }> }> {
  const steps: Step[] = [];
  for (;;) {
    const found = chooseNext(steps, target);
    if (found.kind !== "step") {
      return { steps, found };
    }
    steps.push(await tryRate(found.rate));
  }
}

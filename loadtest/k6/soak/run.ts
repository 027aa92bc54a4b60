/**
 * The soak test holds a high rate for minutes while it reads every isolate's memory. Afterwards it checks that no
 * request is still waiting.
 *
 *   fill the hubs ─▶ calibrate ─▶ warm up ─▶ minute 1 … minute N ─▶ stop the load ─▶ drain
 */
import { setTimeout as pause } from "node:timers/promises";
import { fail } from "../../../cli/terminal/run.ts";
import type { Cluster } from "../../cluster/cluster.ts";
import { type Plan, SOAK_LOGIN } from "../plans.ts";
import type { K6Outcome } from "../run-k6.ts";
import { calibrate, type Step, TARGET_SHARE } from "./calibrate.ts";
import { withDisconnects } from "./disconnects.ts";
import { fillHubs } from "./fill-hubs.ts";
import { countFullMinutes } from "./memory.ts";
import { createSoakReport, percent, type SoakReport } from "./report.ts";
import { measureUtilization } from "./utilization.ts";
import { watchMemory } from "./watch-memory.ts";

/**
 * workerd keeps an object in memory for up to 140 s after its last call, which is an alarm two windows after its last
 * request. Only then does the number of objects stop growing.
 */
const WARM_UP_SECONDS = 180;
/** A short run warms up only until its windows have rolled over. */
const getWarmUpSeconds = (seconds: number): number =>
  Math.max(2 * SOAK_LOGIN.windowSeconds, Math.min(WARM_UP_SECONDS, seconds));
const STEP_SECONDS = 6;
/**
 * The calibration aims at this share of the target. The same rate costs 20 % more once objects are also deleted and
 * memory is read.
 */
const CALIBRATION_SHARE = 5 / 6;
/** How long the last requests may take. It exceeds the rules' timeout of 10 s. */
const GRACE_MS = 15_000;
const POLL_INTERVAL_MS = 250;

export interface ScriptResult extends K6Outcome {
  readonly plan: Plan;
  /** The most windows that the run can have touched. */
  readonly windows: number;
}

/** Runs the script. `quiet` hides its output. */
export type RunScript = (plan: Plan, quiet: boolean) => Promise<ScriptResult>;

export interface SoakResult {
  readonly scriptResult: ScriptResult;
  readonly soak: SoakReport;
}

export interface SoakOptions {
  readonly plan: Plan;
  /** Whether `--rate` was given. */
  readonly rateGiven: boolean;
  /** The Workers' log lines. The list grows during the run. */
  readonly printed: readonly string[];
}

export async function soak(
  cluster: Cluster,
  options: SoakOptions,
  runScript: RunScript,
): Promise<SoakResult> {
  await fillHubs(cluster.pops);
  const steps: Step[] = [];
  const rate = options.rateGiven
    ? options.plan.rate
    : await findRate(cluster, options.plan, steps, runScript);
  const { seconds } = options.plan;
  const warmUp = getWarmUpSeconds(seconds);
  const plan = { ...options.plan, rate, seconds: warmUp + seconds };
  console.error(`soak test at ${rate} iterations per second: ${warmUp} s to warm up, then ${seconds} s`);
  const watched = await watchMemory(cluster, 1_000 * warmUp, () =>
    withDisconnects(cluster.pops, () => measureUtilization(cluster.workerdPid, () => runScript(plan, false))),
  );
  const { samples, result: load } = watched;
  const { result: scriptResult, share } = load.result;
  const report = createSoakReport({
    rate,
    share,
    steps,
    minutes: countFullMinutes(seconds),
    samples,
    disconnected: load.disconnected,
    pending: await drain(cluster),
    printed: options.printed,
    exitCode: scriptResult.exitCode,
  });
  return { scriptResult, soak: report };
}

/** Finds the rate at which the machine or the cluster reaches the target utilization. */
async function findRate(cluster: Cluster, plan: Plan, steps: Step[], runScript: RunScript): Promise<number> {
  const { found } = await calibrate(async (rate) => {
    const tried = { ...plan, rate, seconds: STEP_SECONDS };
    const { result, share } = await measureUtilization(cluster.workerdPid, () => runScript(tried, true));
    const step = { rate, share, passed: result.exitCode === 0 };
    const failure = step.passed ? "" : ", and a threshold has failed";
    console.error(
      `calibrating: ${rate} iterations per second cause a utilization of ${percent(share)}${failure}`,
    );
    steps.push(step);
    return step;
  }, CALIBRATION_SHARE * TARGET_SHARE);
  if (found.kind === "failed") {
    return fail(`this machine cannot sustain the lowest rate. Choose one with --rate`);
  }
  if (!found.reached) {
    console.error(`the cluster's capacity is exhausted below a utilization of ${percent(TARGET_SHARE)}`);
  }
  return found.rate;
}

/** Waits until nothing is pending or the grace period is over, and returns what is still pending. */
async function drain(cluster: Cluster): Promise<{ readonly waiting: number; readonly out: number }> {
  const giveUpAt = performance.now() + GRACE_MS;
  for (;;) {
    const { pops } = await cluster.waiting();
    const waiting = pops.reduce((sum, pop) => sum + pop.waiting, 0);
    const out = pops.reduce((sum, pop) => sum + pop.out, 0);
    if (waiting + out === 0 || performance.now() > giveUpAt) {
      return { waiting, out };
    }
    await pause(POLL_INTERVAL_MS);
  }
}

/** `npm run loadtest`: runs a k6 script against a new local cluster, and reports what the limiter did. */

import { fail, getErrorMessage, runCli } from "../../cli/terminal/run.ts";
import { isRoutine } from "../../shared/log-events.ts";
import { stoppable } from "../../simulation/tools/stop.ts";
import { type Cluster, startCluster } from "../cluster/cluster.ts";
import { ClusterError } from "../cluster/error.ts";
import type { ClusterState } from "../cluster/types.ts";
import { type LoadOptions, readOptions } from "./options.ts";
import type { ScriptName } from "./plans.ts";
import { createReport, formatReport } from "./report.ts";
import { countSources, countTouchedWindows, createRules } from "./rules.ts";
import { findK6, getInstallHint, type K6, type K6Outcome, type Output, runK6 } from "./run-k6.ts";
import { RunnerError } from "./runner/error.ts";
import { runBuiltin } from "./runner/run.ts";
import { type RunScript, soak } from "./soak/run.ts";

void runCli(async () => {
  const options = readOptions();
  const k6 = await chooseRunner(options);
  try {
    return await stoppable((signal) => loadtest(options, k6, signal), ClusterError);
  } catch (error) {
    if (error instanceof RunnerError) {
      fail(error.message);
    }
    throw error;
  }
});

/** Returns `undefined` for the built-in runner. */
async function chooseRunner({ runner }: LoadOptions): Promise<K6 | undefined> {
  if (runner === "builtin") {
    return undefined;
  }
  const found = await findK6(process.env);
  if (typeof found !== "string") {
    return found;
  }
  const advice = `${found}; to install it: ${getInstallHint(process.platform, process.env)}`;
  if (runner === "k6") {
    fail(advice);
  }
  console.error(advice);
  return undefined;
}

async function loadtest(options: LoadOptions, k6: K6 | undefined, signal: AbortSignal): Promise<number> {
  const { script, json } = options;
  const printed: string[] = [];
  const cluster = await startCluster({
    rules: createRules(script, options.plan),
    pops: options.pops,
    distance: options.distance,
    inspector: script === "soak",
    onOutput: (line) => {
      if (!isRoutine(line)) {
        printed.push(line);
      }
    },
    signal,
  });
  try {
    const runScript: RunScript = async (plan, quiet) => {
      const windows = countTouchedWindows(plan, Date.now());
      const output = quiet ? "nowhere" : json ? "stderr" : "stdout";
      const outcome = await runWithRunner(
        script,
        k6,
        createEnv({ ...options, plan }, cluster, windows),
        signal,
        output,
      );
      signal.throwIfAborted();
      return { ...outcome, plan, windows };
    };
    const { scriptResult, soak: soakReport } =
      script === "soak"
        ? await soak(cluster, { plan: options.plan, rateGiven: options.rateGiven, printed }, runScript)
        : { scriptResult: await runScript(options.plan, false), soak: undefined };
    const report = createReport({
      ...scriptResult,
      script,
      runner: k6 === undefined ? "built-in" : `k6 ${k6.version}`,
      pops: cluster.pops.map(({ name }) => name),
      state: await readState(cluster),
      soak: soakReport,
    });
    if (report === undefined) {
      console.error("k6 wrote no summary, so the limiter's results are missing");
    } else {
      process.stdout.write(json ? `${JSON.stringify(report)}\n` : `\n${formatReport(report)}`);
    }
    return report?.exitCode ?? scriptResult.exitCode;
  } finally {
    await cluster.stop();
  }
}

async function readState(cluster: Cluster): Promise<ClusterState> {
  try {
    return await cluster.state();
  } catch (error) {
    return fail(`the cluster no longer responds: ${getErrorMessage(error)}`);
  }
}

function createEnv({ plan, env }: LoadOptions, { pops }: Cluster, windows: number): Record<string, string> {
  const settings = {
    LIMIT: plan.limit,
    THRESHOLD: plan.threshold,
    WINDOW: plan.windowSeconds,
    SOURCES: countSources(plan, pops.length),
    WINDOWS: windows,
    RATE: plan.rate,
    SECONDS: plan.seconds,
    // Gives each run against this cluster its own clients.
    RUN: Date.now(),
  };
  return {
    POPS: JSON.stringify(Object.fromEntries(pops.map(({ name, url }) => [name, url]))),
    ...Object.fromEntries(Object.entries(settings).map(([name, value]) => [name, String(value)])),
    ...env,
  };
}

async function runWithRunner(
  script: ScriptName,
  k6: K6 | undefined,
  env: Readonly<Record<string, string>>,
  signal: AbortSignal,
  output: Output,
): Promise<K6Outcome> {
  const file = new URL(`./${script}.ts`, import.meta.url);
  if (k6 !== undefined) {
    return await runK6(k6, file, env, { signal, output });
  }
  if (output !== "nowhere") {
    console.error(`running ${script} with the built-in runner, which is not k6`);
  }
  const outcome = await runBuiltin(file, env, signal);
  if (output !== "nowhere") {
    process[output].write(outcome.summary);
  }
  return outcome;
}

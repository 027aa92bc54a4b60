/** Runs a k6 script in this process, on machines without k6. It supports only what this repository's scripts use. */
import { registerHooks } from "node:module";
import { withProgress } from "../../../cli/terminal/progress.ts";
import { getErrorMessage } from "../../../cli/terminal/run.ts";
import { RunnerError, rejectUnknownFields } from "./error.ts";
import { type Load, runLoad } from "./executor.ts";
import { disconnect } from "./module-http.ts";
import { parseScenario, type Scenario } from "./scenarios.ts";
import { clearSession, iterations, registry } from "./session.ts";
import { formatSummary } from "./summary.ts";
import { evaluate, readThresholds } from "./thresholds.ts";

/** k6's exit code when a threshold has failed. */
export const THRESHOLDS_FAILED = 99;

/** The replacement for each of k6's modules. */
const MODULES: Readonly<Record<string, string>> = {
  k6: "./module-k6.ts",
  "k6/metrics": "./module-k6.ts",
  "k6/execution": "./module-k6.ts",
  "k6/http": "./module-http.ts",
};

interface Script {
  readonly options: {
    readonly scenarios: Readonly<Record<string, Scenario>>;
    readonly thresholds: Readonly<Record<string, readonly string[]>>;
  };
  setup(): unknown;
  default(data: unknown): unknown;
}

export interface BuiltinOutcome {
  readonly exitCode: number;
  readonly summary: string;
  /** The counters by name, including the tagged ones that thresholds use. */
  readonly counters: ReadonlyMap<string, number>;
}

let runs = 0;

/** Only one script can run at a time. Throws a `RunnerError` for an unsupported feature. */
export async function runBuiltin(
  script: URL,
  env: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<BuiltinOutcome> {
  Object.assign(globalThis, { __ENV: env });
  if (runs === 0) {
    resolveK6();
  }
  clearSession();
  runs += 1;
  // Node evaluates a module once for each URL, and this run's options may differ from the last one's.
  const exported = await load(new URL(`?run=${runs}`, script));
  const { options } = exported;
  rejectUnknownFields("export", exported, ["default", "options", "setup"]);
  rejectUnknownFields("option", options, ["scenarios", "thresholds", "discardResponseBodies"]);
  const thresholds = readThresholds(options.thresholds, registry);
  const loads = Object.values(options.scenarios).map(parseScenario);
  const data = await exported.setup();
  const body = (): unknown => exported.default(data);
  const started = performance.now();
  try {
    await withProgress(
      (done) => `${done} iterations`,
      (progress) => Promise.all(loads.map((each) => runScenario(each, body, progress, signal))),
    );
  } finally {
    disconnect();
  }
  const seconds = (performance.now() - started) / 1_000;
  const verdicts = thresholds.map((threshold) => evaluate(threshold, seconds));
  const counters = Array.from(registry.series).filter(([, { kind }]) => kind === "counter");
  return {
    exitCode: verdicts.every(({ passed }) => passed) ? 0 : THRESHOLDS_FAILED,
    summary: formatSummary(verdicts, seconds),
    counters: new Map(counters.map(([name, { sum }]) => [name, sum])),
  };
}

/** Redirects k6's modules for the rest of this process. */
function resolveK6(): void {
  registerHooks({
    resolve(specifier, context, next) {
      const file = MODULES[specifier];
      if (file !== undefined) {
        return { url: new URL(file, import.meta.url).href, shortCircuit: true };
      }
      return next(specifier, context);
    },
  });
}

async function load(script: URL): Promise<Script> {
  try {
    return await import(script.href);
  } catch (error) {
    throw new RunnerError(`the script cannot be loaded: ${getErrorMessage(error)}`);
  }
}

async function runScenario(
  scenario: Load,
  body: () => unknown,
  progress: (done: number) => void,
  signal: AbortSignal,
): Promise<void> {
  let ended = 0;
  const iterate = async (iteration: number): Promise<void> => {
    const began = performance.now();
    try {
      await iterations.run(iteration, body);
    } catch (error) {
      // As in k6, an error ends only the iteration. An unsupported feature ends the whole run.
      if (error instanceof RunnerError) {
        throw error;
      }
      console.error(`iteration ${iteration}: ${getErrorMessage(error)}`);
    }
    registry.add("iterations", 1);
    registry.add("iteration_duration", performance.now() - began);
    ended += 1;
    progress(ended);
  };
  const { dropped, interrupted } = await runLoad(scenario, iterate, signal);
  if (dropped > 0) {
    registry.add("dropped_iterations", dropped);
  }
  if (interrupted > 0) {
    console.error(`${interrupted} iterations were interrupted`);
  }
}

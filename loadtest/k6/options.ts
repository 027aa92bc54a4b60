/** Parses the command line of `npm run loadtest`. */

import { formatTable } from "../../cli/terminal/columns.ts";
import { fail, parseOptions } from "../../cli/terminal/run.ts";
import { parseIntegerOption, parseNumberOption } from "../../cli/terminal/values.ts";
import { quote } from "../../shared/quote.ts";
import { DEFAULT_POPS } from "../../simulation/tools/pops.ts";
import { PLANS, type Plan, type ScriptName } from "./plans.ts";

const RUNNERS = ["auto", "k6", "builtin"] as const;
const RATE_MAX = 10_000;
const SECONDS_MAX = 7 * 86_400;
const DISTANCE_MAX = 100;

const HELP = `npm run loadtest -- SCRIPT [options]

Starts a cluster with a suitable rule, runs the script against it with k6, and reports what the limiter did. The exit
code is k6's: 0, or 99 if one of the script's thresholds has failed. If k6 is not installed, a small built-in runner
runs the same script in Node.

The soak test first raises its rate until the machine or the cluster's main thread is 70 % busy. It then warms up, and
holds that rate. It also exits with 99 if an isolate's memory grows by more than 5 % from the first minute to the last,
if a request is still waiting after the end, or if a Worker logs a problem.

${formatTable(
  Object.entries(PLANS).map(([name, { description }]) => [name, description]),
  2,
)}

--rate N           iterations per second, or their peak (default: the script's, or calibrated for soak)
--seconds N        the duration of the run, or use --minutes N (default: the script's)
--pops LIST        the cluster's POPs (default: ${DEFAULT_POPS.join(",")})
--distance FACTOR  multiplies the simulated round trips; 0 removes them (default: 1)
--env NAME=VALUE   passed to the script; may be given several times. LIMIT, THRESHOLD and others (loadtest/k6/lib.ts)
                   change what the script expects, not the rule
--runner NAME      k6, builtin, or auto: k6 if it is installed (default: auto)
--json             print the limiter's results as JSON on stdout, and everything else on stderr
--help             show this help

Set $K6 to use a k6 that is not on the PATH. The scripts are plain k6 scripts:
  k6 run -e POPS='{"LHR":"http://127.0.0.1:8788"}' -e LIMIT=10 loadtest/k6/spread.ts
`;

export interface LoadOptions {
  readonly script: ScriptName;
  /** The script's plan, with the rate and the duration from the command line. */
  readonly plan: Plan;
  /** Whether `--rate` was given. */
  readonly rateGiven: boolean;
  readonly pops: readonly string[];
  readonly distance: number;
  /** Further environment variables for the script. */
  readonly env: Readonly<Record<string, string>>;
  readonly runner: (typeof RUNNERS)[number];
  readonly json: boolean;
}

/** Exits with an error if the arguments are invalid. */
export function readOptions(args?: string[]): LoadOptions {
  const { values, positionals } = parseOptions(
    {
      rate: { type: "string" },
      seconds: { type: "string" },
      minutes: { type: "string" },
      pops: { type: "string" },
      distance: { type: "string" },
      env: { type: "string", multiple: true },
      runner: { type: "string" },
      json: { type: "boolean" },
    },
    HELP,
    1,
    args,
  );
  const script = parseScript(positionals[0]);
  const plan: Plan = PLANS[script];
  const pops = values.pops?.split(",") ?? DEFAULT_POPS;
  if (script === "demo" && pops.length < 2) {
    fail("the script demo needs at least two POPs (see --help)");
  }
  return {
    script,
    plan: {
      ...plan,
      rate: values.rate === undefined ? plan.rate : parseIntegerOption("--rate", values.rate, 1, RATE_MAX),
      seconds: parseSeconds(values) ?? plan.seconds,
    },
    rateGiven: values.rate !== undefined,
    pops,
    distance:
      values.distance === undefined ? 1 : parseNumberOption("--distance", values.distance, 0, DISTANCE_MAX),
    env: Object.fromEntries((values.env ?? []).map(parseEnvSetting)),
    runner: parseRunner(values.runner ?? "auto"),
    json: values.json ?? false,
  };
}

function parseScript(name: string | undefined): ScriptName {
  const known = Object.keys(PLANS).join(", ");
  if (name === undefined) {
    return fail(`no script given. Choose one of ${known} (see --help)`);
  }
  if (!isScript(name)) {
    return fail(`unknown script ${quote(name)}. Choose one of ${known}`);
  }
  return name;
}

const isScript = (name: string): name is ScriptName => Object.hasOwn(PLANS, name);

function parseSeconds(given: { seconds?: string; minutes?: string }): number | undefined {
  if (given.seconds !== undefined && given.minutes !== undefined) {
    fail("--seconds cannot be used with --minutes");
  }
  if (given.minutes !== undefined) {
    return 60 * parseNumberOption("--minutes", given.minutes, 0.1, SECONDS_MAX / 60);
  }
  return given.seconds === undefined
    ? undefined
    : parseNumberOption("--seconds", given.seconds, 1, SECONDS_MAX);
}

function parseEnvSetting(text: string): readonly [string, string] {
  const [, name, value] = /^([A-Z][A-Z0-9_]*)=(.*)$/.exec(text) ?? [];
  if (name === undefined || value === undefined) {
    return fail(`--env: expected NAME=VALUE, got ${quote(text)}`);
  }
  return [name, value];
}

function parseRunner(text: string): LoadOptions["runner"] {
  const found = RUNNERS.find((known) => known === text);
  return found ?? fail(`--runner: expected one of ${RUNNERS.join(", ")}, got ${quote(text)}`);
}

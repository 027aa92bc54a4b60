/** The command-line options of the check command. */
import { fail, parseOptions } from "../terminal/run.ts";
import { parseIntegerOption, parseNumberOption } from "../terminal/values.ts";
import { getDefaultConfigFile } from "../terminal/wrangler-files.ts";
import { DEFAULT_TRAFFIC_MIX, type TrafficMix } from "./cost.ts";

/** More isolates than any one client can reach: there are about 340 POPs, each with a few isolates. */
const ISOLATES_MAX = 10_000;

const buildHelp = (
  usage: string,
): string => `Usage: ${usage} [FILE] [--env NAME] [--strict] [--verbose] [--json] [--busy S] [--blocked S] [--isolates N] [--pace S]
       ${usage} [FILE] --url URL [--env NAME] [--strict] [--json]

Says whether a deploy would limit as it should, and what each rule admits. Every error is told at once, with its line and
column, and with the lines to add.

FILE is a wrangler.json, wrangler.jsonc or wrangler.toml (by default the one that wrangler reads in this folder), or a
rules.toml or rules.json with a list "rules" alone. A rules.json that the Worker's code imports is checked with its
configuration.

Options:
  --env NAME    check the environment NAME alone; else the top level and all environments
  --strict      exit with 1 on warnings, too
  --verbose     say what each rule guarantees and why, and what a million requests under it cost
  --json        one JSON document on stdout: { file, ok, rules, problems, bindings, add, warnings, notes, cost }
  --url URL     check the deployed Worker whose API is at URL. This lists its rules and their temporary changes, and warns
                about each rule whose counters a deploy of FILE would reset, about missing secrets and about unreachable
                hubs. It needs a token in the variable ONECOUNT_TOKEN. With --strict, a temporary change is an error too
  --help        this text

The traffic that the cost of a million requests is told for. Each option turns on --verbose, and S is a share from 0 to 1:
  --busy S      requests from clients that are claimed (${DEFAULT_TRAFFIC_MIX.busy})
  --blocked S   requests that are denied without asking, at most --busy (${DEFAULT_TRAFFIC_MIX.blocked})
  --isolates N  isolates that see a claimed client in a window (${DEFAULT_TRAFFIC_MIX.isolates})
  --pace S      how much of its limit a claimed client uses in a window (${DEFAULT_TRAFFIC_MIX.pace})

Exit code: 0 if all is well, else 1.`;

const TRAFFIC_OPTIONS = ["busy", "blocked", "isolates", "pace"] as const;

export interface CheckArgs {
  readonly file: string;
  /** False if `file` is the default, which may not exist. */
  readonly isFileNamed: boolean;
  readonly url: string | undefined;
  readonly env: string | undefined;
  readonly strict: boolean;
  readonly verbose: boolean;
  readonly json: boolean;
  readonly mix: TrafficMix;
}

/** Parses the command line. Exits with an error if it is invalid. */
export function parseCheckArgs(args: string[], usage: string): CheckArgs {
  const spec = {
    env: { type: "string" },
    url: { type: "string" },
    strict: { type: "boolean" },
    verbose: { type: "boolean" },
    json: { type: "boolean" },
    busy: { type: "string" },
    blocked: { type: "string" },
    isolates: { type: "string" },
    pace: { type: "string" },
  } as const;
  const { values, positionals } = parseOptions(spec, buildHelp(usage), 1, args);
  const fileOnlyValues = [values.verbose, ...TRAFFIC_OPTIONS.map((name) => values[name])];
  if (values.url !== undefined && fileOnlyValues.some((value) => value !== undefined))
    fail("--url asks a running Worker: only a file, --env, --strict and --json go with it");
  const readShare = (name: "busy" | "blocked" | "pace"): number => {
    const text = values[name];
    return text === undefined ? DEFAULT_TRAFFIC_MIX[name] : parseNumberOption(`--${name}`, text, 0, 1);
  };
  const busy = readShare("busy");
  // The default for --blocked is capped at --busy, so that a low --busy works on its own.
  const blocked =
    values.blocked === undefined ? Math.min(DEFAULT_TRAFFIC_MIX.blocked, busy) : readShare("blocked");
  if (blocked > busy)
    fail(`--blocked ${blocked}: at most --busy is allowed, ${busy}, for who is blocked was claimed`);
  const isolates =
    values.isolates === undefined
      ? DEFAULT_TRAFFIC_MIX.isolates
      : parseIntegerOption("--isolates", values.isolates, 1, ISOLATES_MAX);
  return {
    file: positionals[0] ?? getDefaultConfigFile(),
    isFileNamed: positionals[0] !== undefined,
    url: values.url,
    env: values.env,
    strict: values.strict === true,
    // The traffic options only affect the cost estimate, so they imply --verbose.
    verbose: values.verbose ?? TRAFFIC_OPTIONS.some((option) => values[option] !== undefined),
    json: values.json === true,
    mix: { busy, blocked, isolates, pace: readShare("pace") },
  };
}

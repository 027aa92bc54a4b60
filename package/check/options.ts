/** What the command takes. */
import { fail, options } from "../cli/cli.ts";
import { numberOf, wholeOf } from "../cli/values.ts";
import { defaultFile } from "../cli/wrangler-place.ts";
import { MIX_DEFAULT, type Mix } from "./cost.ts";

/** More isolates than see any one client: there are some 340 places, each with a few. */
const ISOLATES_MAX = 10_000;

const help = (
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
  --busy S      requests from clients that are claimed (${MIX_DEFAULT.busy})
  --blocked S   requests that are denied without asking, at most --busy (${MIX_DEFAULT.blocked})
  --isolates N  isolates that see a claimed client in a window (${MIX_DEFAULT.isolates})
  --pace S      how much of its limit a claimed client uses in a window (${MIX_DEFAULT.pace})

Exit code: 0 if all is well, else 1.`;

const TRAFFIC = ["busy", "blocked", "isolates", "pace"] as const;

export interface Wish {
  readonly file: string;
  /** False if `file` is the default, which may not exist. */
  readonly isFileNamed: boolean;
  readonly url: string | undefined;
  readonly env: string | undefined;
  readonly strict: boolean;
  readonly verbose: boolean;
  readonly json: boolean;
  readonly mix: Mix;
}

/** Reads the command line; ends the command when it is wrong. */
export function readWish(args: string[], usage: string): Wish {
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
  const { values, positionals } = options(spec, help(usage), 1, args);
  const isOfFile = [values.verbose, ...TRAFFIC.map((name) => values[name])];
  if (values.url !== undefined && isOfFile.some((one) => one !== undefined))
    fail("--url asks a running Worker: only a file, --env, --strict and --json go with it");
  const share = (name: "busy" | "blocked" | "pace"): number => {
    const text = values[name];
    return text === undefined ? MIX_DEFAULT[name] : numberOf(`--${name}`, text, 0, 1);
  };
  const busy = share("busy");
  // Who says how few are busy need not say as well that still fewer are blocked.
  const blocked = values.blocked === undefined ? Math.min(MIX_DEFAULT.blocked, busy) : share("blocked");
  if (blocked > busy)
    fail(`--blocked ${blocked}: at most --busy is allowed, ${busy}, for who is blocked was claimed`);
  const isolates =
    values.isolates === undefined
      ? MIX_DEFAULT.isolates
      : wholeOf("--isolates", values.isolates, 1, ISOLATES_MAX);
  return {
    file: positionals[0] ?? defaultFile(),
    isFileNamed: positionals[0] !== undefined,
    url: values.url,
    env: values.env,
    strict: values.strict === true,
    // Whoever says what traffic there is wants to know what it costs.
    verbose: values.verbose ?? TRAFFIC.some((option) => values[option] !== undefined),
    json: values.json === true,
    mix: { busy, blocked, isolates, pace: share("pace") },
  };
}

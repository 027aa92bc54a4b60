/** Parses the command line of `npm run replay`, which extends that of `onecount replay`. */

import { fail, parseOptions } from "../../cli/terminal/run.ts";
import { parseDigits, parseIntegerOption } from "../../cli/terminal/values.ts";
import {
  formatReplayHelp,
  LOGS_MAX,
  OPTION_SPEC,
  type ReplayCliOptions,
  toReplayOptions,
} from "../../cli/traffic/replay/options.ts";
import { quote } from "../../shared/quote.ts";
import { LIMIT_MAX } from "../../shared/rules/parsing/rule-schema.ts";

const USAGE = "npm run replay --";

const DESCRIPTION = `Replays an access log through the limiter's code in a simulated network, and compares each decision with an exact counter.
The run uses simulated time, so a whole log takes seconds. The report also shows the work of owners and hubs, its cost, and
the results of two simpler designs.`;

const EXTRA_HELP = `
The default rules are those of this repository.

  --spread N         The number of POPs that each client uses, chosen at random (default: 1).
  --seed N           The seed for choosing POPs, and each request's position within its second (default: 1).
  --pops LIST        The POPs (default: LHR,CDG,CHI,TYO). A number selects that many built-in cities.
  --thresholds LIST  Print one table that compares these thresholds, such as 1,2,4 or auto. They replace each rule's
                     threshold, up to its limit. auto uses the rule's excess_max, or 0.05.
  --spreads LIST     With --thresholds, run each threshold with each of these spreads.
`;

/** The most values in `--thresholds` or `--spreads`. */
const LIST_MAX = 32;
const SPREAD_MAX = 1_000;

export type SweptThreshold = number | "auto";

/** A sweep runs every threshold with every spread. */
export interface SweepOptions {
  readonly thresholds: readonly SweptThreshold[];
  readonly spreads: readonly number[];
}

export interface ReplayOptions extends ReplayCliOptions {
  readonly spread: number;
  readonly seed: number;
  /** The POPs' codes. A single number selects that many built-in cities. */
  readonly pops: readonly string[] | undefined;
  readonly sweep: SweepOptions | undefined;
}

/** Exits with an error if the arguments are invalid. */
export function readOptions(args?: string[]): ReplayOptions {
  const text = { type: "string" } as const;
  const own = { spread: text, seed: text, pops: text, thresholds: text, spreads: text };
  const spec = { ...OPTION_SPEC, ...own } as const;
  const { values, positionals } = parseOptions(
    spec,
    formatReplayHelp(USAGE, DESCRIPTION, EXTRA_HELP),
    LOGS_MAX,
    args,
  );
  const common = toReplayOptions(values, positionals, USAGE);
  const { thresholds, spreads, pops } = values;
  if (spreads !== undefined && thresholds === undefined) {
    fail("--spreads requires --thresholds. For a single run, use --spread");
  }
  if (spreads !== undefined && values.spread !== undefined) {
    fail("--spread cannot be used with --spreads");
  }
  const spread =
    values.spread === undefined ? 1 : parseIntegerOption("--spread", values.spread, 1, SPREAD_MAX);
  return {
    ...common,
    spread,
    pops: pops?.split(","),
    seed: values.seed === undefined ? 1 : parseIntegerOption("--seed", values.seed, 0, 0xffff_ffff),
    sweep:
      thresholds === undefined
        ? undefined
        : {
            thresholds: parseList("--thresholds", thresholds, LIMIT_MAX, "auto"),
            spreads: spreads === undefined ? [spread] : parseList<never>("--spreads", spreads, SPREAD_MAX),
          },
  };
}

/** Parses a comma-separated list of positive whole numbers, which may also contain `word`. */
function parseList<Word extends string>(
  option: string,
  text: string,
  max: number,
  word?: Word,
): readonly (number | Word)[] {
  const values = text.split(",").map((part) => (part === word ? word : parseDigits(part)));
  const isValid = values.every((value) => value === word || (Number(value) >= 1 && Number(value) <= max));
  if (values.length <= LIST_MAX && isValid) {
    return values as readonly (number | Word)[];
  }
  const allowed = `up to ${LIST_MAX} whole numbers from 1 to ${max}${word === undefined ? "" : ` or "${word}"`}`;
  return fail(`${option}: expected a comma-separated list of ${allowed}, got ${quote(text)}`);
}

/** Parses and validates the simulator's command line. */

import { fail, parseOptions } from "../../cli/terminal/run.ts";
import { readText } from "../../cli/terminal/text.ts";
import { parseIntegerOption } from "../../cli/terminal/values.ts";
import { quote } from "../../shared/quote.ts";
import { getCommitSeed, readCommitHash } from "./commit-seed.ts";
import { FAULT_NAMES, FAULTS, type Fault } from "./faults.ts";
import { parsePlanet } from "./place-file.ts";
import { builtInPlaces, choosePops, type Place } from "./places.ts";
import type { PlanOptions } from "./plan.ts";
import type { PlanetOptions } from "./planet.ts";
import type { ThinOptions } from "./thin.ts";

/** The defaults of the numeric options. Their maximums follow, and their minimums where those are not 1. */
const DEFAULTS = { requests: 10_000_000, clients: 100_000, isolates: 4, minutes: 360, seed: 1, seeds: 100 };
const MAXIMUM = {
  requests: 1_000_000_000,
  // With two rules, a million clients take about 1 GB.
  clients: 1_000_000,
  isolates: 8,
  minutes: 1_440,
  seed: 0xffff_ffff,
  seeds: 10_000_000,
};
/** Each traffic shape needs at least one client. */
const MINIMUM: Readonly<Partial<typeof MAXIMUM>> = { clients: 5, seed: 0 };
const POPS_MAX = 1_000;
/** Each isolate of a run takes up to 0.6 MB. */
const ALL_ISOLATES_MAX = 4_000;
/** The number of thinly spread clients at each rate. */
const THIN = { seeds: 1_000, seedsMax: 100_000 } as const;

const HELP = `npm run simulate [-- options]

Runs the production code of isolates, owners and hubs in virtual time. A seed reproduces every message.

Trials: each seed draws small worlds, injects faults, and checks invariants at every step.
--seeds N      the number of trials (default: 100)
--from N       the first seed (default: 1). "commit" derives it from the hash of the checked-out commit
--seed N       runs only this seed
--transcript   with --seed: prints a line for every request, message and row
--store        with --seed: prints the world as a regression test stores it (main, limit and billing worlds)
--faults LIST  all, none, or a comma-separated list (default: all). Each trial draws a subset of these:
${FAULT_NAMES.map((name) => `                 ${name.padEnd(10)} ${FAULTS[name]}`).join("\n")}
--exact WHICH  all: each trial has a single exact rule; none: no rule sets exact or spread
               (default: a fifth of the rules set exact, and a third send no samples)
--ahead none   no rule has leases or grace (default: half of the rules)
--auto drawn   every sixth rule has an automatic threshold (default: no rule)
--changes WHEN temporary rule changes. all: in every trial; none: in no trial (default: in a quarter of the trials)
--brief WHICH  subscriptions to hubs last only a second, as in Durable Objects, cron runs and queue consumers.
               all: in every trial; none: in no trial (default: for every eighth seed)
--limits WHICH runs only one of each seed's worlds:
                 none       the main world
                 only       the limit world, with plans, limits from code, escalating bans, refunds and deploys
                 billing    the billing world, which adds top-ups, set counts and large numbers
                 credits    the credit world, with purchases, refunds and changing limits
                 periods    the period world, with several calendar periods and changing anchors
               By default a seed runs its main and limit worlds. Every sixth also runs its billing world, every seventh
               its credit world, and every tenth its period world. --transcript and --store default to the main world.
--pops N       the number of POPs in each trial (default: 1 to 4). If there are more POPs than places, they share places
--planet FILE  with --seeds, --from or --seed: takes the places from this list of data centers

Planet run: a global network with all traffic shapes and no faults. It checks the maximum overshoot, and measures how fast
blocks propagate. Any of the first four options selects it, and so does --planet without --seeds, --from and --seed.
--requests N   the number of requests (default: ${DEFAULTS.requests})
--clients N    the number of clients (default: ${DEFAULTS.clients})
--isolates N   isolates per POP, 1 to ${MAXIMUM.isolates} (default: ${DEFAULTS.isolates})
--minutes N    the simulated duration (default: ${DEFAULTS.minutes})
--seed N       the run's seed (default: ${DEFAULTS.seed})
--planet FILE  takes the POPs from this list
--pops N       the number of POPs (default: all)

Thinly spread clients: each request goes to another isolate, so that no isolate reaches the threshold.
--thin         measures how soon spread = "auto" detects them, and how many requests are allowed with and without it
--seeds N      the number of clients at each rate (default: ${THIN.seeds})
--isolates N, --pops N, --planet FILE as for a planet run

All modes
--planet FILE  data centers, as JSON by IATA code, each with city, cca2, region, lat and lon (default: about 70 large cities)
--json         prints one JSON document on stdout
--help         prints this text

The exit code is 1 after a violation, and 0 otherwise. A failed trial prints the command that replays it.
`;

export interface TrialsInvocation extends PlanOptions {
  readonly kind: "trials";
  readonly from: number;
  readonly seeds: number;
  readonly json: boolean;
  /** The options that a replay needs besides its seed. */
  readonly more: string;
}

export interface TranscriptInvocation extends PlanOptions {
  readonly kind: "transcript" | "store";
  readonly seed: number;
}

export interface PlanetInvocation extends PlanetOptions {
  readonly kind: "planet";
  readonly json: boolean;
}

export interface ThinInvocation extends Pick<ThinOptions, "places" | "isolatesPerPlace" | "clients"> {
  readonly kind: "thin";
  readonly json: boolean;
}

export type Invocation = TrialsInvocation | TranscriptInvocation | PlanetInvocation | ThinInvocation;

const TEXT = { type: "string" } as const;
const FLAG = { type: "boolean" } as const;
const SPEC = {
  seeds: TEXT,
  from: TEXT,
  seed: TEXT,
  transcript: FLAG,
  store: FLAG,
  core: TEXT,
  faults: TEXT,
  ahead: TEXT,
  exact: TEXT,
  auto: TEXT,
  changes: TEXT,
  brief: TEXT,
  limits: TEXT,
  pops: TEXT,
  planet: TEXT,
  requests: TEXT,
  clients: TEXT,
  isolates: TEXT,
  minutes: TEXT,
  thin: FLAG,
  json: FLAG,
};
type Flags = Readonly<{
  [Name in keyof typeof SPEC]?: (typeof SPEC)[Name] extends typeof TEXT ? string : boolean;
}>;

/** Parses the command line. An invalid one ends the command with a one-line error. */
export function readOptions(args?: string[]): Invocation {
  const flags: Flags = parseOptions(SPEC, HELP, 0, args).values;
  // `--core credit` is accepted and ignored.
  parseChoice(flags, "core", ["credit"], "expected credit, which has no effect");
  rejectConflicts(flags);
  if (flags.thin) {
    return parseThin(flags);
  }
  return isPlanet(flags) ? parsePlanetRun(flags) : parseTrials(flags);
}

function parseTrials(flags: Flags): TrialsInvocation | TranscriptInvocation {
  const ahead = parseChoice(flags, "ahead", ["none"], "expected none");
  const auto = parseChoice(flags, "auto", ["drawn"], "expected drawn");
  const plan: PlanOptions = {
    exact: parseChoice(flags, "exact", ["none", "all"], "expected all or none") ?? "drawn",
    calendar: "drawn",
    claims: "drawn",
    changes: parseChoice(flags, "changes", ["none", "all"], "expected all or none") ?? "drawn",
    brief: parseChoice(flags, "brief", ["none", "all"], "expected all or none") ?? "drawn",
    limits:
      parseChoice(
        flags,
        "limits",
        ["none", "only", "billing", "credits", "periods"],
        "expected only, billing, credits, periods or none",
      ) ?? (flags.transcript || flags.store ? "none" : "drawn"),
    faults: parseFaults(flags.faults ?? "all"),
    ...(ahead && { ahead }),
    ...(auto && { auto }),
    ...(flags.pops !== undefined && { pops: parseIntegerOption("--pops", flags.pops, 1, POPS_MAX) }),
    ...(flags.planet !== undefined && { places: readPlaces(flags.planet) }),
  };
  if (flags.seed !== undefined && (flags.transcript || flags.store)) {
    return { kind: flags.store ? "store" : "transcript", seed: parseNumber(flags, "seed"), ...plan };
  }
  const more = (["faults", "ahead", "exact", "auto", "changes", "brief", "limits", "pops", "planet"] as const)
    .map((name) => (flags[name] === undefined ? "" : ` --${name} ${flags[name]}`))
    .join("");
  const size =
    flags.seed === undefined
      ? { from: parseFirstSeed(flags.from), seeds: parseNumber(flags, "seeds") }
      : { from: parseNumber(flags, "seed"), seeds: 1 };
  return { kind: "trials", ...size, json: flags.json ?? false, more, ...plan };
}

const parseNumber = (flags: Flags, name: keyof typeof MAXIMUM): number => {
  const text = flags[name];
  return text === undefined
    ? DEFAULTS[name]
    : parseIntegerOption(`--${name}`, text, MINIMUM[name] ?? 1, MAXIMUM[name]);
};

/** Returns the value of an option that has a fixed set of values. */
function parseChoice<Value extends string>(
  flags: Flags,
  name: keyof Flags,
  allowed: readonly Value[],
  otherwise: string,
): Value | undefined {
  const text = flags[name];
  if (text === undefined) {
    return undefined;
  }
  return allowed.find((value) => value === text) ?? fail(`--${name} ${quote(text)}: ${otherwise}`);
}

/** Options that only a planet run has. */
const PLANET_OPTIONS = ["requests", "clients", "isolates", "minutes"] as const;

const isPlanet = ({ seeds, from, seed, planet, ...flags }: Flags): boolean =>
  PLANET_OPTIONS.some((name) => flags[name] !== undefined) ||
  (planet !== undefined && seeds === undefined && from === undefined && seed === undefined);

function parsePlanetRun(flags: Flags): PlanetInvocation {
  const size = {
    requests: parseNumber(flags, "requests"),
    clients: parseNumber(flags, "clients"),
    isolatesPerPlace: parseNumber(flags, "isolates"),
    durationMs: 60_000 * parseNumber(flags, "minutes"),
    seed: parseNumber(flags, "seed"),
  };
  return {
    kind: "planet",
    json: flags.json ?? false,
    ...size,
    places: parsePops(flags, size.isolatesPerPlace),
  };
}

function parsePops({ planet, pops }: Flags, isolatesPerPlace: number): readonly Place[] {
  const all = planet === undefined ? builtInPlaces() : readPlaces(planet);
  const places = pops === undefined ? all : choosePops(all, parseIntegerOption("--pops", pops, 1, POPS_MAX));
  const isolates = places.length * isolatesPerPlace;
  if (isolates <= ALL_ISOLATES_MAX) {
    return places;
  }
  const max = Math.floor(ALL_ISOLATES_MAX / isolatesPerPlace);
  return fail(
    `${isolates} isolates exceed the maximum of ${ALL_ISOLATES_MAX} for one run: use --pops ${max}, or fewer --isolates`,
  );
}

function parseThin(flags: Flags): ThinInvocation {
  for (const name of ["requests", "clients", "minutes", "seed", "from", "transcript", "faults"] as const) {
    if (flags[name] !== undefined) {
      fail(`--thin and --${name}: --thin accepts only --seeds, --isolates, --pops and --planet`);
    }
  }
  const isolatesPerPlace = parseNumber(flags, "isolates");
  const clients =
    flags.seeds === undefined ? THIN.seeds : parseIntegerOption("--seeds", flags.seeds, 1, THIN.seedsMax);
  return {
    kind: "thin",
    json: flags.json ?? false,
    places: parsePops(flags, isolatesPerPlace),
    isolatesPerPlace,
    clients,
  };
}

const readPlaces = (path: string): readonly Place[] => parsePlanet(readText(path), path);

function rejectConflicts(flags: Flags): void {
  const both = (one: keyof Flags, others: readonly (keyof Flags)[], why: string): void => {
    const other = flags[one] === undefined ? undefined : others.find((name) => flags[name] !== undefined);
    if (other !== undefined) {
      fail(`--${one} and --${other}: ${why}`);
    }
  };
  for (const name of PLANET_OPTIONS) {
    both(name, ["seeds", "from"], "a planet run has one seed, --seed N");
    both(name, ["transcript"], "only a trial has a transcript");
    both(name, ["faults"], "a planet run has no faults");
    both(name, ["ahead", "exact", "auto", "changes", "brief", "limits"], "a planet run has fixed rules");
  }
  both("seed", ["seeds"], "choose either one trial or many");
  both("seed", ["from"], "--from is for many trials");
  both("transcript", ["json"], "a transcript is text");
  if (flags.transcript && flags.seed === undefined) {
    fail("--transcript shows one trial: choose it with --seed N");
  }
  both(
    "store",
    ["transcript", "json", "thin", ...PLANET_OPTIONS],
    "--store prints only the world of one trial",
  );
  if (flags.store && (flags.seed === undefined || flags.limits === "credits" || flags.limits === "periods")) {
    fail("--store needs --seed N, and supports main, limit and billing worlds");
  }
  if (isPlanet(flags)) {
    both("planet", ["faults"], "a planet run has no faults; for trials add --seeds N");
  }
}

function parseFirstSeed(text = "1"): number {
  if (text !== "commit") {
    return parseIntegerOption("--from", text, 0, MAXIMUM.seed);
  }
  const hash = readCommitHash();
  return hash === undefined ? 1 : getCommitSeed(hash);
}

function parseFaults(text: string): readonly Fault[] {
  if (text === "all") {
    return FAULT_NAMES;
  }
  if (text === "none") {
    return [];
  }
  const names = text.split(",");
  const unknown = names.find((name) => !FAULT_NAMES.some((one) => one === name));
  if (unknown !== undefined) {
    fail(`--faults ${quote(unknown)}: expected all, none, or some of ${FAULT_NAMES.join(", ")}`);
  }
  return FAULT_NAMES.filter((name) => names.includes(name));
}

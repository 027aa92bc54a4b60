/** `npm run search`: bounded model checking of the production core, with the simulator's checkers as invariants. */

import { formatCount, formatNumber, formatShortDuration, formatTable } from "../../cli/terminal/columns.ts";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { parseIntegerOption } from "../../cli/terminal/values.ts";
import { quote } from "../../shared/quote.ts";
import { getCommitSeed, readCommitHash } from "../simulator/commit-seed.ts";
import { type Counterexample, formatCounterexample } from "./counterexample.ts";
import { runJobs, type ScriptJob, type ScriptResult } from "./jobs.ts";
import { load } from "./load.ts";
import { formatFaults, getFingerprint, readRecord, writeRecord } from "./record.ts";
import { scheduleWorlds } from "./schedule.ts";
import { listScripts, type WorldSpec } from "./scripts.ts";
import { WORLDS } from "./worlds.ts";

const HELP = `npm run search [-- options]

Bounded model checking: runs the production code through every order of events in small worlds, and checks the simulator's
invariants at each step. docs/contributing/model-checking.md describes what that covers.

--world NAME   checks only this world; may be repeated
--seconds N    stops after this time. Worlds whose behavior has changed since the last --record come first.
               The others follow in a rotation that depends on the commit
--record       writes the results of the completed worlds to searched.json and docs/contributing/model-checking.md
--mutants      runs the simulator's mutants, and prints the world that exposes each, or the feature that the model lacks
--mutant TEXT  runs the mutants whose names contain this text, and prints their counterexamples
--help         prints this text

${formatTable(
  [
    ["world", "rules", "faults", "isolates", "requests", "pauses"],
    ...WORLDS.map((one) => [
      one.name,
      one.about,
      formatFaults(one),
      ...[one.isolates, one.requests, one.pauses].map(String),
    ]),
  ],
  3,
)}

After a violation, it prints the shortest counterexample and exits with 1. Otherwise it exits with 0, even if time ran out.
`;

const TEXT = { type: "string" } as const;
const FLAG = { type: "boolean" } as const;
const SPEC = {
  world: { ...TEXT, multiple: true },
  seconds: TEXT,
  record: FLAG,
  mutants: FLAG,
  mutant: TEXT,
} as const;

const SECONDS_MAX = 86_400;
const NAME_WIDTH = Math.max(...WORLDS.map(({ name }) => name.length));

const print = (line: string): boolean => process.stdout.write(`${line}\n`);

const findWorld = (name: string): WorldSpec =>
  WORLDS.find((world) => world.name === name) ??
  fail(`--world ${quote(name)}: expected one of ${WORLDS.map((world) => world.name).join(", ")}`);

void runCli(async () => {
  const startedAt = Date.now();
  const flags = parseOptions(SPEC, HELP).values;
  const names = Object.keys(flags);
  const alone = names.find((name) => ["mutants", "mutant"].includes(name));
  if (alone !== undefined && names.length > 1) {
    fail(`--${alone} cannot be combined with other options`);
  }
  if (flags.mutants || flags.mutant !== undefined) {
    return (await import("./mutants.ts")).runMutants(flags.mutant, print);
  }
  const chosen = flags.world === undefined ? WORLDS : [...new Set(flags.world)].map(findWorld);
  const seconds =
    flags.seconds === undefined ? undefined : parseIntegerOption("--seconds", flags.seconds, 1, SECONDS_MAX);
  const worlds = seconds === undefined ? chosen : await changedFirst(chosen);
  const { orders, counterexamples, cpuSeconds } = await search(
    worlds,
    startedAt + 1_000 * (seconds ?? Number.POSITIVE_INFINITY),
  );
  const left = worlds.filter((world) => !orders.has(world));
  if (left.length > 0) {
    print(`Not completed: ${left.map(({ name }) => name).join(", ")}`);
  }
  const time = `${formatShortDuration(Date.now() - startedAt)} (${formatShortDuration(1_000 * cpuSeconds)} of CPU time)`;
  print(`${orders.size} of ${formatCount(worlds.length, "world")} completed in ${time}.`);
  print(counterexamples[0] === undefined ? "No violation." : `\n${formatCounterexample(counterexamples[0])}`);
  if (flags.record) {
    await record(orders);
  }
  return counterexamples.length === 0 ? 0 : 1;
});

/** Worlds whose fingerprint differs from the record come first. The commit decides which of the others is next. */
async function changedFirst(worlds: readonly WorldSpec[]): Promise<readonly WorldSpec[]> {
  const [World, recorded] = [await load(), readRecord()];
  const changed = worlds.filter(
    (world) => getFingerprint(World, world) !== recorded[world.name]?.fingerprint,
  );
  print(`Changed since the record: ${changed.map(({ name }) => name).join(", ") || "none"}`);
  return scheduleWorlds(worlds, changed, getCommitSeed(readCommitHash() ?? "0"));
}

interface Outcome {
  /** The number of orders of each world that was checked completely. */
  readonly orders: ReadonlyMap<WorldSpec, bigint>;
  readonly counterexamples: readonly Counterexample[];
  readonly cpuSeconds: number;
}

/** Prints a line for each completed world. No script starts after a violation. */
async function search(worlds: readonly WorldSpec[], until: number): Promise<Outcome> {
  const results = new Map<WorldSpec, ScriptResult[]>(worlds.map((world) => [world, []]));
  const orders = new Map<WorldSpec, bigint>();
  const counterexamples: Counterexample[] = [];
  let cpuSeconds = 0;
  function* jobs(): Generator<ScriptJob> {
    for (const world of worlds) {
      for (const script of listScripts(world)) {
        if (counterexamples.length === 0 && Date.now() < until) {
          yield { world, script, until };
        }
      }
    }
  }
  await runJobs("script", jobs(), ({ world }, result) => {
    cpuSeconds += result.seconds;
    if (result.counterexample !== undefined) {
      counterexamples.push(result.counterexample);
    }
    const complete = results.get(world) as ScriptResult[];
    if (!result.isComplete || complete.push(result) < listScripts(world).length) {
      return;
    }
    const all = complete.reduce((sum, one) => sum + one.orders, 0n);
    const total = (what: "steps" | "seconds"): number => complete.reduce((sum, one) => sum + one[what], 0);
    orders.set(world, all);
    const figures = [
      `${all.toLocaleString("en-US").padStart(21)} orders`,
      `${formatNumber(total("steps")).padStart(9)} steps run`,
      formatShortDuration(1_000 * total("seconds")).padStart(7),
    ];
    print(`${world.name.padEnd(NAME_WIDTH)} ${figures.join("  ")}`);
  });
  return { orders, counterexamples, cpuSeconds };
}

async function record(orders: Outcome["orders"]): Promise<void> {
  const [World, before] = [await load(), readRecord()];
  const entries = WORLDS.flatMap((world) => {
    const all = orders.get(world);
    const entry =
      all === undefined
        ? before[world.name]
        : { orders: `${all}`, fingerprint: getFingerprint(World, world) };
    return entry === undefined ? [] : [[world.name, entry]];
  });
  writeRecord(WORLDS, Object.fromEntries(entries));
}

/**
 * Runs the model checker on the simulator's mutants. Reports the world that exposes each one, or the feature that the
 * model lacks for it.
 */
import { fail } from "../../cli/terminal/run.ts";
import { quote } from "../../shared/quote.ts";
import type { Mutant } from "../../test/unit/mutants/mutant.ts";
import { MUTANTS } from "../../test/unit/mutants/mutants.ts";
import { CHANGE_MUTANTS } from "../../test/unit/mutants/mutants-change.ts";
import { ISOLATE_MUTANTS, MODEL_CHECKER_MUTANTS } from "../../test/unit/mutants/mutants-isolate.ts";
import { OWNER_MUTANTS } from "../../test/unit/mutants/mutants-owner.ts";
import { SETTLE_MUTANTS } from "../../test/unit/mutants/mutants-settle.ts";
import { formatCounterexample } from "./counterexample.ts";
import { runJobs } from "./jobs.ts";
import { FOUND_IN, MISSING_FEATURES } from "./mutant-coverage.ts";
import { WORLDS } from "./worlds.ts";

const ALL_MUTANTS: readonly Mutant[] = [
  ...MUTANTS,
  ...ISOLATE_MUTANTS,
  ...MODEL_CHECKER_MUTANTS,
  ...OWNER_MUTANTS,
  ...SETTLE_MUTANTS,
  ...CHANGE_MUTANTS,
];

/** A counterexample must have fewer lines than this. */
const LINES_MAX = 20;

const findKey = (table: Readonly<Record<string, readonly string[]>>, { name }: Mutant): string | undefined =>
  Object.keys(table).find((key) => table[key]?.includes(name));

function findMissingFeature(mutant: Mutant): string | undefined {
  if (findKey(FOUND_IN, mutant) !== undefined) {
    return undefined;
  }
  if (CHANGE_MUTANTS.includes(mutant)) {
    return "temporary rule changes";
  }
  if (SETTLE_MUTANTS.includes(mutant)) {
    return "reservations, queue slots or usage records";
  }
  return (
    findKey(MISSING_FEATURES, mutant) ?? (mutant.faults?.includes("command") ? "manual commands" : undefined)
  );
}

/**
 * Returns the exit code: 1 if a mutant survives without a known reason, or its counterexample is too long.
 * @param text selects the mutants whose names contain this text, and prints their counterexamples
 */
export async function runMutants(text: string | undefined, print: (line: string) => void): Promise<number> {
  const mutants = ALL_MUTANTS.filter(({ name }) => name.includes(text ?? ""));
  if (mutants.length === 0) {
    fail(`--mutant ${quote(text)}: no mutant has that in its name (--mutants lists them)`);
  }
  const jobs = mutants
    .filter((mutant) => findMissingFeature(mutant) === undefined)
    .map((mutant) => {
      const known = WORLDS.filter(({ name }) => name === findKey(FOUND_IN, mutant));
      return { name: mutant.name, edits: mutant.edits, worlds: [...new Set([...known, ...WORLDS])] };
    });
  const lengths: number[] = [];
  await runJobs("planted", jobs.values(), ({ name }, counterexample) => {
    if (counterexample === undefined) {
      return print(`MISSED: ${name}`);
    }
    const { world, transcript } = counterexample;
    lengths.push(transcript.length);
    print(`found in ${world}, ${transcript.length} lines, by ${transcript.at(-1)?.split(":")[0]}: ${name}`);
    if (text !== undefined) {
      print(formatCounterexample(counterexample));
    }
  });
  for (const mutant of mutants) {
    if (findMissingFeature(mutant) !== undefined) {
      print(`not tried, needs ${findMissingFeature(mutant)}: ${mutant.name}`);
    }
  }
  const longest = lengths.length === 0 ? "" : `, in ${Math.max(...lengths)} lines at most`;
  print(
    `${lengths.length} of ${mutants.length} found${longest}; ${mutants.length - jobs.length} need features that the model lacks.`,
  );
  return lengths.length === jobs.length && lengths.every((lines) => lines < LINES_MAX) ? 0 : 1;
}

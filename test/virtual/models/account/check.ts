/** Compares a run with what is expected, and reports a difference with the shortest program that still shows one. */
import { isDeepStrictEqual } from "node:util";
import { formatStep, type Program } from "./program.ts";
import type { Observation } from "./run.ts";

export interface Comparison {
  /** The program that has run. */
  readonly program: Program;
  readonly actual: readonly Observation[];
  /** Only these fields are compared. */
  readonly expected: readonly Observation[];
}

/** Shrinking takes about thirty runs, so only the first failures of a test file get it. */
let shrinksLeft = Number(process.env.SHRINK ?? 2);

const listDifferences = (wanted: Observation, seen: Observation = {}): string[] =>
  Object.keys({ error: undefined, ...wanted })
    .filter((field) => !isDeepStrictEqual(seen[field], wanted[field]))
    .map(
      (field) => `${field}: expected ${JSON.stringify(wanted[field])}, got ${JSON.stringify(seen[field])}`,
    );

/** Returns the index of the first step whose result differs, or -1. */
export const findDifference = ({ actual, expected }: Comparison): number =>
  expected.findIndex((wanted, index) => listDifferences(wanted, actual[index]).length > 0);

/** Returns the figures and the warnings of a result. */
const summarize = (seen: Observation = {}): string =>
  Object.entries(seen)
    .filter(
      ([field, value]) =>
        /^(success|served|used|remaining|credits|warnings|left)/.test(field) && `${value}` !== "",
    )
    .map(([field, value]) => `${field} ${value}`)
    .join(", ");

function describeDifference(comparison: Comparison): string {
  const { program, actual, expected } = comparison;
  const index = findDifference(comparison);
  const lines = program.steps
    .map((step, position) => `${formatStep(step)} → ${summarize(actual[position])}`)
    .concat("usage of the whole program");
  return [
    `SEED=${program.seed}: ${listDifferences(expected[index] as Observation, actual[index]).join("; ")}`,
    `under ${JSON.stringify(program.version)}${program.warnsRemaining ? " with warn_remaining" : ""}`,
    ...lines.slice(0, index + 1),
    `which returned ${JSON.stringify(actual[index])}`,
  ].join("\n  ");
}

/** Throws if the comparison finds a difference. */
export async function check(
  drawn: Program,
  compare: (program: Program) => Promise<Comparison>,
): Promise<void> {
  let comparison = await compare(drawn);
  if (findDifference(comparison) < 0) {
    return;
  }

  async function tryWithout(start: number, end: number): Promise<void> {
    const { program } = comparison;
    const steps = program.steps.filter((_, index) => index < start || index >= end);
    const shorter = steps.length < program.steps.length ? await compare({ ...program, steps }) : comparison;
    comparison = findDifference(shorter) < 0 ? comparison : shorter;
  }

  shrinksLeft -= 1;
  for (const size of shrinksLeft < 0 ? [] : [5, 2, 1]) {
    await tryWithout(findDifference(comparison) + 1, Infinity);
    for (let end = findDifference(comparison); end > 0; end -= size) {
      await tryWithout(end - size, end);
    }
  }
  throw new Error(describeDifference(comparison));
}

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

/** Shrinking takes about a hundred runs, so only the first failures of a test file get it. */
let shrinksLeft = Number(process.env.SHRINK ?? 2);

export function describeDifference({ program, actual, expected }: Comparison): string | undefined {
  for (const [index, wanted] of expected.entries()) {
    const seen = actual[index] as Observation;
    const differences = Object.keys({ error: undefined, ...wanted })
      .filter((field) => !isDeepStrictEqual(seen[field], wanted[field]))
      .map(
        (field) => `${field}: expected ${JSON.stringify(wanted[field])}, got ${JSON.stringify(seen[field])}`,
      );
    if (differences.length === 0) {
      continue;
    }

    const lines = program.steps.map(formatStep).concat("usage of the whole program");
    return [
      `SEED=${program.seed}: ${differences.join("; ")}`,
      `under ${JSON.stringify(program.version)}${program.warnsRemaining ? " with warn_remaining" : ""}`,
      ...lines.slice(0, index + 1),
      `which returned ${JSON.stringify(seen)}`,
    ].join("\n  ");
  }
  return undefined;
}

/** Throws if the comparison finds a difference. */
export async function check(
  drawn: Program,
  compare: (program: Program) => Promise<Comparison>,
): Promise<void> {
  let comparison = await compare(drawn);
  if (describeDifference(comparison) === undefined) {
    return;
  }

  shrinksLeft -= 1;
  for (const size of shrinksLeft < 0 ? [] : [8, 3, 1, 1]) {
    for (let end = comparison.program.steps.length; end > 0; end -= size) {
      const { program } = comparison;
      const steps = program.steps.filter((_, index) => index < end - size || index >= end);
      const shorter = await compare({ ...program, steps });
      comparison = describeDifference(shorter) === undefined ? comparison : shorter;
    }
  }
  throw new Error(describeDifference(comparison));
}

/**
 * Runs one customer's random program twice: with a change at a random step, and with a deployment that changes nothing.
 * Every result, every warning and the usage must be equal. `SEED=7` replays one case, and `SEED=1000 SEEDS=500` runs 500.
 */
import { describe, it } from "vitest";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { type Comparison, check, findDifference } from "./account/check.ts";
import {
  CALENDAR_SHAPES,
  drawProgram,
  PLAN_SHAPES,
  type Program,
  type Step,
  type Version,
} from "./account/program.ts";
import { type Observation, runProgram } from "./account/run.ts";
import { listSeeds, pick } from "./plain-object/draw.ts";

const SHAPES = [...CALENDAR_SHAPES, ...CALENDAR_SHAPES, { window: "forever" } as const, ...PLAN_SHAPES];

/** Each of these seeds reaches a state that few others do. */
const RARE_SEEDS: number[] = [];

/** An isolate that rejects a request from memory does not know the usage. */
const isRejectedFromMemory = (step: Step | undefined, { success, used }: Observation): boolean =>
  step?.kind === "limit" && success === false && used === undefined;

function isComparable(
  field: string,
  { steps }: Program,
  index: number,
  results: readonly Observation[],
): boolean {
  // A ban does not wait for the account to move, so its result may not show the quota yet.
  if (steps[index]?.kind === "block") {
    return ["success", "keptLongerBan", "isFallback", "warnings"].includes(field) || field.startsWith("left");
  }
  // The first period of a billing day starts later if isolates have asked this owner before, and the headers state its length.
  if (field === "headers") {
    return !steps.some((step) => "anchor" in step);
  }
  return field !== "used" || !results.some((result) => isRejectedFromMemory(steps[index], result));
}

/** Both changes of a seed have the same control. */
let lastControl: { readonly name: string; readonly observations: Observation[] } | undefined;

async function runControl(program: Program): Promise<Observation[]> {
  const name = JSON.stringify(program);
  if (lastControl?.name !== name) {
    lastControl = { name, observations: await runProgram(program) };
  }
  return lastControl.observations;
}

async function compareWithControl(program: Program): Promise<Comparison> {
  const steps = program.steps.map((step) =>
    step.kind === "deploy" ? { ...step, ...program.version } : step,
  );
  const [actual, control] = [await runProgram(program), await runControl({ ...program, steps })];

  const expected = control.map((wanted, index) => {
    // A field that only the changed run has is a difference too.
    const seen = actual[index] as Observation;
    const fields = Object.keys({ ...seen, ...wanted }).filter((field) =>
      isComparable(field, program, index, [wanted, seen]),
    );
    return Object.fromEntries(fields.map((field) => [field, wanted[field]]));
  });
  const comparison = { program, actual, expected };

  // If only one run has asked the owner about a rejected request, only that owner knows the request's plan and anchor,
  // and has sent the warnings that were due.
  const unequal = steps.findIndex(
    (step, index) =>
      isRejectedFromMemory(step, actual[index] as Observation) !==
      isRejectedFromMemory(step, control[index] as Observation),
  );
  const isEqualSoFar =
    actual[unequal]?.success === control[unequal]?.success && findDifference(comparison) >= unequal;
  return unequal >= 0 && isEqualSoFar
    ? compareWithControl({ ...program, steps: program.steps.toSpliced(unequal, 1) })
    : comparison;
}

function checkChange(seed: number, change: (version: Version) => Version): Promise<void> {
  const random = seededRandom(seed);
  const version = { shape: pick(random, SHAPES), secret: pick(random, [0, 1]) };
  const options = { seed, version, hasAnchor: random() < 0.4, deployments: [[change(version)]] };
  return check(drawProgram(random, options), compareWithControl);
}

describe.each(listSeeds(cases(30), RARE_SEEDS))("SEED=%i", (seed) => {
  it("a new secret is invisible", () =>
    checkChange(seed, ({ shape, secret }) => ({ shape, secret: secret + 1 })));

  it("an edit of owners is invisible", () =>
    checkChange(seed, ({ shape, secret }) => ({ shape: { ...shape, owners: 64 }, secret })));
});

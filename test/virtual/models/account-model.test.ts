/**
 * Compares one customer's random program with the plain model in `account/model.ts`, across edits of the rule and new
 * secrets. `SEED=7` replays one case, and `SEED=1000 SEEDS=500` runs 500.
 */
import { it } from "vitest";
import { type Random, seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { isSliding, type Rule } from "./account/account.ts";
import { judgeAllowance } from "./account/allowance.ts";
import { ERRORS } from "./account/calls.ts";
import { type Comparison, check } from "./account/check.ts";
import { Model } from "./account/model.ts";
import { getWindow, isCalendar, LENGTHS_MS } from "./account/periods.ts";
import {
  ANCHOR,
  CALENDAR_SHAPES,
  drawProgram,
  MINUTE,
  PLAN_SHAPES,
  type Program,
  type ProgramOptions,
  type Shape,
  type Step,
  type Version,
} from "./account/program.ts";
import { findWindowEnd, type Observation, runProgram } from "./account/run.ts";
import { listSeeds, pick } from "./plain-object/draw.ts";

const DURATION_SHAPES: readonly Shape[] = [
  { window: "7d", algorithm: "fixed-window", align: "clock" },
  { window: "7d", algorithm: "fixed-window", align: "key" },
  { window: "30d", algorithm: "fixed-window", align: "clock" },
  { window: "7d", algorithm: "sliding-window" },
];

/** Each of these seeds reaches a state that few others do. */
const RARE_SEEDS: Record<"unchanged" | "changed" | "plans" | "sums", number[]> = {
  unchanged: [
    70081, 71016, 71099, 80318, 70117, 70167, 70256, 70269, 70509, 70533, 70827, 71347, 276, 440, 462, 3002,
    4011, 4042,
  ],
  changed: [
    70458, 70485, 70746, 70475, 70790, 264, 328, 344, 371, 472, 526, 578, 592, 718, 750, 1235, 4020, 4044,
    4051, 10212, 20486, 40419, 40444, 62100, 62426,
  ],
  plans: [70008, 70025, 70039, 70046, 70451, 71249, 81114, 259, 301, 318, 4002, 40949],
  sums: [],
};

const getName = ({ shape, secret }: Version): string => JSON.stringify([shape, secret]);

/** Writes an observation as the model does. */
const normalize = (seen: Observation): Observation => ({
  ...seen,
  credits: seen.credits ?? 0,
  isFallback: seen.isFallback || undefined,
  error: Object.entries(ERRORS).find(([, text]) => text.test(String(seen.error)))?.[0] ?? seen.error,
});

async function compareWithModel(
  drawn: Program,
  windowEnds: ReadonlyMap<string, number>,
): Promise<Comparison> {
  const model = new Model(drawn, (version) => ({
    ...version.shape,
    origin: windowEnds.get(getName(version)) ?? drawn.anchor,
  }));
  const steps: Step[] = [];
  const expected: Observation[] = [];

  const observations = await runProgram(drawn, {
    complete: (step) => model.complete(step),
    follow(step, until, seen) {
      steps.push(step);
      expected.push(model.follow(step, until, normalize(seen)));
    },
  });
  const actual = observations.map(normalize);
  expected.push(model.getInvoice(actual.at(-1) as Observation));
  return { program: { ...drawn, steps }, actual, expected };
}

/** Draws a program, runs all of its steps, and compares their results with the model's. */
async function checkWithModel(random: Random, options: ProgramOptions): Promise<void> {
  const versions = [options.version, ...options.deployments.flat()];
  const windowEnds = new Map<string, number>();
  const ends: Pick<Rule, "window" | "origin">[] = [];
  for (const version of versions.filter(({ shape }) => shape.align === "key")) {
    const origin = await findWindowEnd(version, options.seed);
    windowEnds.set(getName(version), origin);
    ends.push({ window: version.shape.window, origin });
  }

  // Other windows end on a full minute. Under a sliding window, usage ends a number of weeks after its step.
  const slides = versions.some(({ shape }) => isSliding(shape));
  const isTooClose = (at: number, earlier: readonly Step[]): boolean =>
    ends.some((rule) => getWindow(rule, rule.origin, at - MINUTE).end < at + MINUTE) ||
    (slides && earlier.some((step) => (at - step.at) % LENGTHS_MS["7d"] === 0));

  const drawn = drawProgram(random, { ...options, isTooClose });
  return check(drawn, (program) => compareWithModel(program, windowEnds));
}

function drawChange(random: Random, { shape, secret }: Version, shapes: readonly Shape[]): Version {
  const kind = pick(random, ["secret", "owners", "shift", "shift", "window", "window", "window"]);
  if (kind === "secret" && secret < 2) {
    return { shape, secret: secret + 1 };
  }
  if (kind === "shift" && isCalendar(shape) && shape.window !== "forever") {
    return { shape: { ...shape, time_zone: pick(random, ["Asia/Tokyo", "America/Chicago"]) }, secret };
  }
  if (kind === "shift" && shape.align !== undefined) {
    return { shape: { ...shape, align: shape.align === "key" ? "clock" : "key" }, secret };
  }
  return kind === "window"
    ? { shape: pick(random, shapes), secret }
    : { shape: { ...shape, owners: shape.owners === 64 ? 32 : 64 }, secret };
}

function checkSeed(seed: number, hasChanges: boolean): Promise<void> {
  const random = seededRandom(seed);
  const hasAnchor = random() < 0.25;
  // A calendar window and a duration of the same length are not mixed, because it is open whether they share a counter.
  const calendars = [...CALENDAR_SHAPES, { window: "month" } as const, { window: "forever" } as const];
  const shapes = hasAnchor
    ? calendars
    : pick(random, [calendars, DURATION_SHAPES, [{ window: "month" } as const, DURATION_SHAPES[3] as Shape]]);
  const version = { shape: pick(random, shapes), secret: pick(random, [0, 0, 1]) };

  const first = drawChange(random, version, shapes);
  const second = drawChange(random, first, shapes);
  const undone = { shape: version.shape, secret: first.secret };
  const changes = pick(random, [[[first]], [[first, second]], [[first], [second]], [[first], [undone]]]);
  const deployments = hasChanges ? changes : [[version]];
  return checkWithModel(random, { seed, version, hasAnchor, deployments });
}

it.each(listSeeds(cases(30), RARE_SEEDS.unchanged))(
  "an account follows the model without a change (SEED=%i)",
  (seed) => checkSeed(seed, false),
);

it.each(listSeeds(cases(60), RARE_SEEDS.changed))(
  "an account follows the model across changes (SEED=%i)",
  (seed) => checkSeed(seed, true),
);

/** Returns a rule whose plans have windows, and a change that keeps its counters. */
function drawPlanRule(random: Random, mayAddPlan: boolean): Pick<ProgramOptions, "version" | "deployments"> {
  const version = { shape: pick(random, PLAN_SHAPES), secret: pick(random, [0, 1]) };
  const { shape, secret } = version;
  const { plans, ...plain } = shape;
  if (mayAddPlan && plans?.pro === undefined && random() < 0.4) {
    return { version: { shape: plain, secret }, deployments: [[version]] };
  }
  const changes = [version, { shape, secret: secret + 1 }, { shape: { ...shape, owners: 64 }, secret }];
  return { version, deployments: [[pick(random, changes)]] };
}

it.each(listSeeds(cases(30), RARE_SEEDS.plans))(
  "plans with their own windows follow the model (SEED=%i)",
  (seed) => {
    const random = seededRandom(seed);
    const options = { seed, hasAnchor: random() < 0.25, ...drawPlanRule(random, true) };
    return checkWithModel(random, options);
  },
);

it.each(listSeeds(cases(30), RARE_SEEDS.sums))(
  "no sequence of plans gets more than the sum of their limits (SEED=%i)",
  (seed) => {
    const random = seededRandom(seed);
    const anchor = random() < 0.25 ? ANCHOR : undefined;
    const requests = { limit: 8, burst: 1, reserve: 5, reserveAgain: 1, settle: 5, changePlan: 10 };
    const weights = { ...requests, ...(random() < 0.7 && { topUp: 1.5, buy: 1, refund: 0.5 }) };
    const drawn = drawProgram(random, { seed, hasAnchor: false, weights, ...drawPlanRule(random, false) });

    // Every call states the billing day, and no job costs more than it has reserved.
    const getReserved = (id: number): number => {
      const job = drawn.steps[id] as Extract<Step, { kind: "reserve" }>;
      const isSameJob = (step: Step) =>
        "idempotencyKey" in step && step.idempotencyKey === job.idempotencyKey;
      return Math.min(job.cost, ...drawn.steps.filter(isSameJob).map((step) => (step as typeof job).cost));
    };
    const steps = drawn.steps.map((step) =>
      step.kind === "settle"
        ? { ...step, cost: Math.min(step.cost, getReserved(step.id)) }
        : { ...step, ...(anchor && { anchor }) },
    );
    return check({ ...drawn, steps }, async (program) => {
      const actual = judgeAllowance(program, anchor, await runProgram(program));
      const expected = actual.map((seen) =>
        "unpaid" in seen ? { unpaid: 0, isWronglyRejected: false } : {},
      );
      return { program, actual, expected };
    });
  },
);

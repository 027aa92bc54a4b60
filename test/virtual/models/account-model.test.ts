/**
 * Compares one customer's random program with the plain model in `account/model.ts`, across edits of the rule and new
 * secrets. `SEED=7` replays one case, and `SEED=1000 SEEDS=500` runs 500.
 */
import { it } from "vitest";
import { type Random, seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { judgeAllowance } from "./account/allowance.ts";
import { type Comparison, check } from "./account/check.ts";
import { createAccount, Model, Unspecified } from "./account/model.ts";
import { isCalendar } from "./account/periods.ts";
import {
  ANCHOR,
  CALENDAR_SHAPES,
  drawProgram,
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
const RARE_SEEDS = {
  unchanged: [12605, 13724, 14036, 14081],
  changed: [10505, 11276, 11864, 11885, 12282, 12572, 12876, 13744, 14081],
  plans: [
    11023, 11070, 11249, 11351, 11455, 11489, 11622, 11909, 12702, 13009, 13207, 13212, 13271, 13972, 30022,
  ],
  sums: [11176],
};

/** Leaves out the steps whose results are unspecified, and runs the others. */
async function compareWithModel(drawn: Program): Promise<Comparison> {
  const [anchor] = drawn.steps.flatMap((step) => ("anchor" in step ? [step.anchor] : []));
  const windowEnds = new Map<string, number>();
  const getName = ({ shape, secret }: Version): string => JSON.stringify([shape, secret]);
  for (const version of [drawn.version, ...drawn.steps.filter((step) => step.kind === "deploy")]) {
    if (version.shape.align === "key") {
      windowEnds.set(getName(version), await findWindowEnd(version, drawn.seed));
    }
  }
  const getOrigin = (version: Version) => windowEnds.get(getName(version)) ?? anchor;

  let account = createAccount(drawn.version, drawn.start);
  const steps: Step[] = [];
  const expected: Observation[] = [];
  for (const step of drawn.steps) {
    const next = structuredClone(account);
    try {
      const fields = Object.entries(new Model(next, getOrigin).apply(step));
      const wanted = fields.filter(([name]) => drawn.warnsRemaining || !name.startsWith("left"));
      expected.push({ isFallback: undefined, ...Object.fromEntries(wanted) });
    } catch (error) {
      if (error instanceof Unspecified) {
        continue;
      }
      throw error;
    }
    steps.push(step);
    account = next;
  }

  const program = { ...drawn, steps };
  const actual = (await runProgram(program)).map((seen) => ({
    ...seen,
    credits: seen.credits ?? 0,
    isFallback: seen.isFallback || undefined,
  }));
  const { allowed, refunded, prepaid } = account.invoice;
  const invoice = { ...account.invoice, billable: allowed - refunded - prepaid };
  return { program, actual, expected: [...expected, invoice] };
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
  return check(drawProgram(random, { seed, version, hasAnchor, deployments }), compareWithModel);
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
    return check(drawProgram(random, options), compareWithModel);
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

/** Draws the life of one customer: requests, purchases, commands, long pauses and deployments. */
import { drawBelow, type Random } from "../../../../simulation/tools/random.ts";
import { pick } from "../plain-object/draw.ts";

export const SECOND = 1_000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

export type Window = "day" | "week" | "month" | "forever" | "7d" | "30d";

/** The fields of the rule that an edit can change. */
export interface Shape {
  readonly window: Window;
  /** The plans that have their own window. Without one, the rule has no plan `trial`. */
  readonly plans?: { readonly trial?: Window; readonly pro?: Window };
  readonly algorithm?: "fixed-window" | "sliding-window";
  readonly align?: "key" | "clock";
  readonly time_zone?: string;
  readonly owners?: number;
}

export interface Version {
  readonly shape: Shape;
  /** Counts the new secrets. Under 0, the Worker has no `KEY_SECRET`. */
  readonly secret: number;
}

export const RULE = {
  match: false,
  limit: 100,
  limits: { prepaid: 0, pro: 400, enterprise: "unlimited" },
  exact: true,
  usage: true,
  warn_at: [0.8, 1],
} as const;

export const TRIAL_LIMIT = 60;

/** The levels of `warn_remaining`. */
export const REMAINING_LEVELS = [70, 20, 0];

export interface Terms {
  readonly plan?: keyof typeof RULE.limits | "free" | "trial";
  readonly limit?: number;
  readonly anchor?: number;
}

/** Returns the limit that a call states, if any. An unknown plan has the rule's limit. */
export function readLimit({ plan, limit }: Terms, { plans }: Shape): number | undefined {
  const trial = plans?.trial === undefined ? RULE.limit : TRIAL_LIMIT;
  const value = limit ?? (plan && { ...RULE.limits, free: RULE.limit, trial }[plan]);
  return value === "unlimited" ? Number.POSITIVE_INFINITY : value;
}

/** Returns the window of a call's plan, unless that is the rule's. */
export const readWindow = ({ plan }: Terms, { plans }: Shape): Window | undefined =>
  plan === "trial" || plan === "pro" ? plans?.[plan] : undefined;

interface Keyed extends Terms {
  readonly idempotencyKey?: string;
}

export type Action =
  | ({ readonly kind: "limit" | "peek"; readonly cost: number } & Terms)
  | ({ readonly kind: "reserve"; readonly cost: number; readonly id: number; readonly hold: number } & Keyed)
  /** Requests of cost 1 in quick succession, for which the isolate takes leases. */
  | ({ readonly kind: "burst"; readonly cost: number } & Terms)
  | { readonly kind: "settle"; readonly id: number; readonly cost: number }
  | ({ readonly kind: "charge" | "topUp" | "setCount"; readonly amount: number } & Keyed)
  | ({ readonly kind: "buy"; readonly amount: number; readonly expiresAt?: number } & Keyed)
  | ({ readonly kind: "refund"; readonly cost: number; readonly chargedAt?: number } & Keyed)
  | { readonly kind: "block"; readonly seconds: number | "forever" }
  | { readonly kind: "override"; readonly limit: number; readonly seconds: number | "forever" }
  | { readonly kind: "reset" | "unban" | "removeOverride" | "forget" }
  | ({ readonly kind: "deploy" } & Version);

/** A step starts 10 s after a full minute, and whatever it starts ends 30 s later in some minute. Latency thus decides nothing. */
export type Step = Action & {
  readonly at: number;
  readonly isolate: number;
  readonly fault?: Fault | undefined;
};

/** None of these may change a result. The collectors are unreachable for a while after the step. */
export type Fault = "restart" | "lost-reply" | "collector-outage";

export interface Program {
  readonly seed: number;
  readonly start: number;
  readonly version: Version;
  readonly anchor: number | undefined;
  readonly warnsRemaining: boolean;
  readonly steps: readonly Step[];
}

export const CALENDAR_SHAPES: readonly Shape[] = [
  { window: "month" },
  { window: "month" },
  { window: "month", time_zone: "America/New_York" },
  { window: "week" },
  { window: "day", time_zone: "Europe/Berlin" },
];

export const PLAN_SHAPES: readonly Shape[] = [
  { window: "month", plans: { trial: "day" } },
  { window: "month", plans: { trial: "forever" } },
  { window: "month", plans: { trial: "day", pro: "week" }, time_zone: "America/New_York" },
  { window: "week", plans: { trial: "day", pro: "month" } },
  { window: "day", plans: { trial: "forever", pro: "month" } },
  { window: "forever", plans: { trial: "day", pro: "month" } },
];

const FAULTS: readonly Fault[] = ["restart", "lost-reply", "collector-outage"];

export const ANCHOR = Date.parse("2026-11-12T09:00Z");

const STEP_COUNT = 36;
/** The longest program. */
const SPAN_MAX = 200 * DAY;

const WEIGHTS = {
  limit: 12,
  burst: 2,
  peek: 3,
  reserve: 4,
  reserveAgain: 3,
  settle: 6,
  charge: 4,
  refund: 4,
  topUp: 2,
  buy: 3,
  repeat: 3,
  reset: 1,
  block: 1,
  unban: 2,
  override: 1,
  removeOverride: 1,
  forget: 0.3,
  changePlan: 2,
  setCount: 1,
};

export type Weights = Partial<typeof WEIGHTS>;

function drawKind(random: Random, weights: Weights): keyof typeof WEIGHTS {
  const entries = Object.entries(weights) as [keyof typeof WEIGHTS, number][];
  let rest = random() * entries.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [kind, weight] of entries) {
    rest -= weight;
    if (rest < 0) {
      return kind;
    }
  }
  return "limit";
}

const drawPlan = (random: Random, hasTrial: boolean): Terms =>
  pick<Terms>(random, [
    ...Array<Terms>(hasTrial ? 5 : 0).fill({ plan: "trial" }),
    { plan: "free" },
    { plan: "free" },
    { plan: "free" },
    { plan: "pro" },
    { plan: "pro" },
    { plan: "prepaid" },
    { plan: "prepaid" },
    { plan: "enterprise" },
    { limit: 150 },
  ]);

function drawPause(random: Random): number {
  const share = random();
  if (share < 0.8) {
    return pick(random, [1, 1, 2, 7]) * MINUTE;
  }
  return share < 0.93 ? pick(random, [1, 5, 19]) * HOUR : pick(random, [2, 6, 17, 33, 45]) * DAY;
}

/** Remembers what later steps can refer to. */
class Customer {
  readonly steps: Step[] = [];
  readonly #random: Random;
  readonly #anchor: number | undefined;
  readonly #hasTrial: boolean;
  readonly #weights: Weights;
  #plan: Terms;
  #open: Extract<Action, { kind: "reserve" }>[] = [];

  constructor(random: Random, { hasAnchor, version, deployments, weights }: ProgramOptions) {
    this.#random = random;
    this.#anchor = hasAnchor ? ANCHOR : undefined;
    this.#hasTrial = [version, ...deployments.flat()].some(({ shape }) => shape.plans !== undefined);
    this.#weights = weights ?? { ...WEIGHTS, ...(this.#hasTrial && { changePlan: 8 }) };
    this.#plan = drawPlan(random, this.#hasTrial);
  }

  draw(at: number): Action {
    const random = this.#random;
    const kind = drawKind(random, this.#weights);
    const cost = pick(random, [1, 5, 10, 20, 30, 45, 60, 85, 130]);
    const id = this.steps.length;

    const anchor = this.#anchor !== undefined && random() < 0.75 && { anchor: this.#anchor };
    const terms = { ...this.#plan, ...anchor };
    const keyed = {
      ...(random() < 0.5 && this.#plan),
      ...anchor,
      ...(random() < 0.6 && { idempotencyKey: `${kind}-${id}` }),
    };
    const seconds = pick(random, [150, 7_230, 3 * 86_400 + 30, "forever"]);

    switch (kind) {
      case "limit":
        return { kind, cost, ...terms };
      case "peek":
        return { kind, cost: 1, ...(random() < 0.6 ? terms : anchor) };
      case "burst":
        return { kind, cost: pick(random, [12, 25]), ...terms };
      case "reserve": {
        const key = random() < 0.6 && { idempotencyKey: `job-${id}` };
        return this.#reserve({ kind, cost, id, hold: pick(random, [150, 3_570, 3_570]), ...terms, ...key });
      }
      case "reserveAgain": {
        const first = this.#pickStep((step) => step.kind === "reserve" && "idempotencyKey" in step);
        const changes = random() < 0.3 && { cost };
        return first?.kind === "reserve" ? this.#reserve({ ...first, ...changes, id }) : this.draw(at);
      }
      case "settle": {
        // A receipt is valid for at least a day. A repeated call returns the first one.
        this.#open = this.#open.filter((job) => at - this.#findFirstCall(job).at < DAY);
        const [reservation] = this.#open.splice(drawBelow(random, this.#open.length), 1);
        const used = reservation && pick(random, [0, 1, reservation.cost, reservation.cost + 25, 140]);
        return reservation ? { kind, id: reservation.id, cost: used as number } : this.draw(at);
      }
      case "charge":
        return { kind, amount: cost, ...keyed };
      case "topUp":
        return { kind, amount: pick(random, [20, 50, 200]), ...keyed };
      case "setCount":
        return { kind, amount: pick(random, [0, 0, 30, 90, 130, 450]), ...keyed };
      case "buy": {
        const amount = pick(random, [40, 100, 100, 300, 300, -50]);
        const expiresAt = at + pick(random, [1, 10, 50]) * DAY + 30 * SECOND;
        return { kind, amount, ...(amount > 0 && random() < 0.3 && { expiresAt }), ...keyed };
      }
      case "refund": {
        const charge = this.#pickStep((step) => step.kind === "limit" || step.kind === "charge");
        const chargedAt = charge !== undefined && random() < 0.6 && { chargedAt: charge.at + SECOND };
        return { kind, cost, ...chargedAt, ...keyed };
      }
      case "repeat":
        return this.#pickStep((step) => step.kind !== "reserve" && "idempotencyKey" in step) ?? this.draw(at);
      case "block":
        return { kind, seconds };
      case "override":
        return { kind, limit: pick(random, [0, 60, 250]), seconds };
      case "changePlan":
        this.#plan = drawPlan(random, this.#hasTrial);
        return { kind: "limit", cost: 1, ...this.#plan, ...anchor };
      default:
        return { kind };
    }
  }

  #reserve(action: Extract<Action, { kind: "reserve" }>): Action {
    this.#open = [...this.#open.slice(-2), action];
    return action;
  }

  #findFirstCall({ id, idempotencyKey: key }: Extract<Action, { kind: "reserve" }>): Step {
    const first = this.steps.find((step) => "idempotencyKey" in step && step.idempotencyKey === key);
    return first ?? (this.steps[id] as Step);
  }

  #pickStep(isWanted: (step: Step) => boolean): Step | undefined {
    return pick(this.#random, this.steps.filter(isWanted).slice(-8));
  }
}

export interface ProgramOptions {
  readonly seed: number;
  readonly version: Version;
  readonly hasAnchor: boolean;
  /** Each list is deployed at a random step, one version after the other. */
  readonly deployments: readonly (readonly Version[])[];
  /** The kinds of steps, if not all. */
  readonly weights?: Weights;
  /** Returns true if a step must not start at this time, because something ends within seconds of it. */
  readonly isTooClose?: (at: number, earlier: readonly Step[]) => boolean;
}

export function drawProgram(random: Random, options: ProgramOptions): Program {
  const { seed, version, deployments } = options;
  const start = Date.parse(pick(random, ["2027-01-05", "2027-01-20", "2027-01-31T22:00Z", "2027-03-27"]));
  const customer = new Customer(random, options);
  const positions = deployments.map(() => 3 + drawBelow(random, STEP_COUNT - 8)).sort((a, b) => a - b);

  let at = start + 10 * SECOND;
  const add = (draw: () => Action): void => {
    const pause = drawPause(random);
    at += at + pause < start + SPAN_MAX ? pause : MINUTE;
    while (options.isTooClose?.(at, customer.steps)) {
      at += MINUTE;
    }
    customer.steps.push({
      ...draw(),
      at,
      isolate: drawBelow(random, 2),
      fault: random() < 0.2 ? pick(random, FAULTS) : undefined,
    });
  };
  for (let position = 0; position < STEP_COUNT; position += 1) {
    for (const next of deployments.filter((_, index) => positions[index] === position).flat()) {
      add(() => ({ kind: "deploy", ...next }));
    }
    add(() => customer.draw(at));
  }
  const anchor = options.hasAnchor ? ANCHOR : undefined;
  return { seed, start, version, anchor, warnsRemaining: random() < 0.6, steps: customer.steps };
}

const TIME_FIELDS = new Set(["anchor", "chargedAt", "expiresAt"]);

export const formatTime = (time: number): string =>
  time > Date.UTC(3000) ? "never" : new Date(time).toISOString().slice(0, 16);

export function formatStep({ at, kind, isolate: _, ...fields }: Step): string {
  const values = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(
      ([name, value]) =>
        `${name}=${TIME_FIELDS.has(name) ? formatTime(value as number) : JSON.stringify(value)}`,
    );
  return [formatTime(at), kind, ...values].join(" ");
}

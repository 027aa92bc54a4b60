/** Draws a period world: one rule with a long window, and a customer whose requests surround the ends of its periods. */
import { drawBelow, type Random, shuffled } from "../../tools/random.ts";
import { readRules } from "../../tools/read-rules.ts";
import type { Fault } from "../faults.ts";
import { CITY_PLACES, createPops, type Plan, type PlanOptions, pick } from "../plan.ts";
import { listBoundaries, type Unit } from "./calendar.ts";

const DAY_MS = 86_400_000;
const PERIODS = 5;
const UNITS: readonly Unit[] = ["hour", "day", "week", "month", "month", "year"];
const ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu", "America/Havana"];
/** Days that some months lack, and times that clock changes skip or repeat. */
const ANCHORS = ["2024-01-31T00:00", "2024-02-29T00:00", "2025-08-30T02:30", "2025-03-09T01:30:15"];
/** These periods end at a leap day, at a clock change, or at the end of a year. */
const STARTS = ["2028-01-20", "2028-02-27", "2027-03-12", "2027-03-26", "2027-10-29", "2027-12-29"];
/** A drifting clock is hours off after a month. The other faults need no long window. */
const FAULTS: readonly Fault[] = [
  "loss",
  "duplicate",
  "reorder",
  "delay",
  "kill",
  "sleep",
  "hub",
  "idle",
  "skew",
];

/** Requests that arrive within a few seconds. */
export interface Burst {
  readonly at: number;
  /** Each request states one of these. `undefined` stands for a request without an anchor. */
  readonly anchors: readonly (string | undefined)[];
}

export interface PeriodPlan extends Plan {
  readonly start: number;
  /** The start of the customer's first period, and the end of each. `undefined` for a sliding window. */
  readonly boundaries: readonly number[] | undefined;
  readonly bursts: readonly Burst[];
  readonly changesAnchor: boolean;
}

export function drawPeriodPlan(random: Random, options: PlanOptions, startsOnRequest = false): PeriodPlan {
  const hasFaults = random() < 0.5;
  const faults = new Set(
    FAULTS.filter((fault) => options.faults.includes(fault) && hasFaults && random() < 0.5),
  );
  const start = Date.parse(pick(random, STARTS)) + drawBelow(random, DAY_MS);
  const limit = pick(random, [12, 60, 5e9, 1e13 - 1, 1e13]);
  const drawRegular = (): Schedule =>
    random() < 0.8 ? drawCalendar(random, start, faults.size === 0) : drawDuration(random, start);
  const { window, ...schedule } = startsOnRequest
    ? drawFirstRequests(random, start, faults.size === 0)
    : drawRegular();
  // Without a local allowance and a local fallback, the limit is exact. An anchor removes the allowance by itself.
  const isAlwaysAnchored = schedule.bursts.every(({ anchors }) => !anchors.includes(undefined));
  const accuracy = { threshold: isAlwaysAnchored ? 4 : 1, on_failure: "closed", deadline: "2s" };
  const owners = random() < 0.25 && { owners: 2 };
  return {
    faults,
    start,
    ...schedule,
    rules: readRules([
      { name: "quota", limit, lease: pick(random, [0, "auto"]), ...window, ...accuracy, ...owners },
    ]),
    places: createPops(
      shuffled(options.places ?? CITY_PLACES, random),
      options.pops ?? 1 + drawBelow(random, 4),
    ),
    isolatesPerPlace: 1 + drawBelow(random, 2),
    clients: ["key=customer"],
    requests: 10,
    lengthMs: (schedule.bursts.at(-1)?.at ?? start) - start,
    sets: 16,
  };
}

type Schedule = Pick<PeriodPlan, "boundaries" | "bursts" | "changesAnchor"> & { readonly window: object };

/** Each period after the first has a burst across its start, and bursts after one and two thirds of its length. */
const listBurstTimes = (boundaries: readonly number[]): number[][] =>
  boundaries.slice(2).map((end, index) => {
    const start = boundaries[index + 1] as number;
    return [start - 2_000, start + (end - start) / 3, end - (end - start) / 3];
  });

function drawDuration(random: Random, start: number): Schedule {
  const days = pick(random, [31, 90, 366]);
  const length = days * DAY_MS;
  const boundaries = Array.from(
    { length: PERIODS },
    (_, index) => (Math.floor(start / length) + index) * length,
  );
  const isFixed = random() < 0.5;
  return {
    window: { window: `${days}d`, ...(isFixed && { algorithm: "fixed-window", align: "clock" }) },
    boundaries: isFixed ? boundaries : undefined,
    bursts: listBurstTimes(boundaries).flatMap((times) => times.map((at) => ({ at, anchors: [undefined] }))),
    changesAnchor: false,
  };
}

/**
 * Each period consists of a window that its first burst starts, and a pause.
 * @param isReliable false if a whole burst can be lost. A later burst then starts the window, so the pause is longer.
 */
function drawFirstRequests(random: Random, start: number, isReliable: boolean): Schedule {
  const length = pick(random, [60_000, 900_000, DAY_MS, 31 * DAY_MS]);
  const marginMs = 10_000;
  const boundaries = [start];
  const times: number[] = [];
  while (boundaries.length < PERIODS) {
    const first = (boundaries.at(-1) as number) + marginMs;
    times.push(first, first + length / 2, first + length - marginMs);
    const pauseMs = pick(random, [0, drawBelow(random, 4 * length)]);
    boundaries.push(first + length + pauseMs + (isReliable ? 0 : length + marginMs));
  }
  return {
    window: { window: `${length / 1_000}s`, algorithm: "fixed-window", align: "first-request", lease: 0 },
    boundaries,
    bursts: times.map((at) => ({ at, anchors: [undefined] })),
    changesAnchor: false,
  };
}

/** @param mayChange false if messages can be lost, because the period of a change then depends on which of them arrive */
function drawCalendar(random: Random, start: number, mayChange: boolean): Schedule {
  const [unit, timeZone] = [pick(random, UNITS), pick(random, ZONES)];
  const window = { window: unit, time_zone: timeZone };
  const anchor = random() < 0.2 ? undefined : pick(random, ANCHORS);
  const boundaries = listBoundaries(unit, timeZone, anchor, start, PERIODS);
  const periods = listBurstTimes(boundaries);
  if (!mayChange || random() < 0.4) {
    const anchors = mayChange && random() < 0.5 ? [anchor, undefined] : [anchor];
    const bursts = periods.flat().map((at, index) => ({ at, anchors: index === 0 ? [anchor] : anchors }));
    return { window, boundaries, bursts, changesAnchor: false };
  }
  // The customer subscribes anew in the middle of a period. Isolates disagree at first, and some fall back to the old anchor later.
  const [first, changedAt, agreedAt] = periods[0] as [number, number, number];
  const next = Temporal.Instant.fromEpochMilliseconds(Math.floor(changedAt) - 1_000)
    .toZonedDateTimeISO(timeZone)
    .toPlainDateTime()
    .toString();
  const oldEnd = boundaries[2] as number;
  const all = [
    ...boundaries.slice(0, 3),
    ...listBoundaries(unit, timeZone, next, oldEnd, PERIODS - 2).slice(1),
  ];
  const later = listBurstTimes(all).slice(1).flat();
  const bursts = [
    { at: first, anchors: [anchor] },
    { at: first + 60_000, anchors: [anchor] },
    { at: changedAt, anchors: [anchor, next] },
    { at: agreedAt, anchors: [next] },
    ...later.map((at, index) => ({ at, anchors: index === 0 ? [next] : [next, anchor, undefined] })),
  ];
  return { window, boundaries: all, bursts, changesAnchor: true };
}

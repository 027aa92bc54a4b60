/** The input and the output of one run: rules, the requests that clients send, and the responses that they receive. */
import { durationMs } from "../../../../shared/time.ts";
import type { Charge, CountedRule } from "../../../../simulation/replay/exact-counter.ts";
import { getOneWayMs, type Place, POPS, type Pop } from "../../../../simulation/virtual-platform/places.ts";

export const WINDOWS_MS = {
  "1s": 1_000,
  "2s": 2_000,
  "10s": 10_000,
  "1m": 60_000,
  "15m": 900_000,
  "1h": 3_600_000,
  "24h": 86_400_000,
  "30d": 30 * 86_400_000,
  day: 86_400_000,
  month: 31 * 86_400_000,
} as const;

export interface Rule {
  readonly algorithm: "sliding-window" | "fixed-window" | "token-bucket" | "concurrent";
  readonly limit: number;
  /** Under a concurrency limit, this is how long the handler runs. */
  readonly window: keyof typeof WINDOWS_MS;
  readonly burst?: number;
  readonly exact?: boolean;
  /** With 1 there is no local allowance, and with 4 there is one even under a small limit. */
  readonly threshold?: 1 | 4;
  readonly lease?: 0;
  readonly on_failure?: "closed";
  /** True if the rule counts each request's cost. Otherwise it counts requests. */
  readonly hasCosts?: boolean;
}

export interface Setup {
  /** All rules apply to every request. */
  readonly rules: readonly Rule[];
  /** A `job` is a call without a request, as in a queue consumer. */
  readonly api: "middleware" | "call" | "job";
  readonly isolates: number;
  readonly pops: number;
}

export const OTHER_TRAFFIC = -1;

export interface Arrival {
  /** Milliseconds since the start of the run. */
  readonly atMs: number;
  /** OTHER_TRAFFIC stands for a request that no rule matches. */
  readonly client: number;
  readonly isolate: number;
  readonly cost: number;
  /** The index of the only rule that a call names. Only `checkEveryRejection` can judge such requests. */
  readonly onlyRule?: number | undefined;
}

export interface Case extends Setup {
  readonly arrivals: readonly Arrival[];
  /** When each isolate is evicted, in milliseconds since the start of the run. By default, none is. */
  readonly evictionsMs?: ReadonlyMap<number, number>;
}

export interface Answer {
  readonly isAllowed: boolean;
  readonly isFallback: boolean;
  /** A middleware's `Retry-After`. */
  readonly retryAfterMs?: number;
}

/** A request and its response. The times are Unix times in whole milliseconds, as a Worker reads them. */
export interface Exchange extends Arrival, Answer {
  readonly arrivedAt: number;
  /** When the request was rejected, or its handler started. */
  readonly decidedAt: number;
  /** The time from the isolate's first request to the arrival of this one. */
  readonly isolateAgeMs: number;
}

export const getCapacity = ({ limit, burst = limit }: Rule): number => burst;

export const getCost = ({ hasCosts }: Rule, cost: number): number => (hasCosts ? cost : 1);

export const isCalendar = ({ window }: Rule): boolean => window === "day" || window === "month";

/** Returns the local allowance that docs/concepts/accuracy.md publishes. It is 0 under an exact rule. */
export function getAllowance(rule: Rule): number {
  if (rule.threshold !== undefined) {
    return rule.threshold === 1 ? 0 : Math.min(5, rule.limit);
  }
  const isSmall = Math.min(rule.limit, getCapacity(rule)) <= 10;
  const isExact = rule.algorithm === "concurrent" || (rule.exact ?? (isSmall || isCalendar(rule)));
  return isExact ? 0 : Math.min(5, rule.limit);
}

/** Numbers the fixed windows consecutively. */
export function getPeriod({ window }: Rule, at: number): number {
  if (window !== "month") {
    return Math.floor(at / WINDOWS_MS[window]);
  }
  const date = new Date(at);
  return 12 * date.getUTCFullYear() + date.getUTCMonth();
}

/** Describes a rule to the exact counter. Calendar months differ in length, so their grid holds only around `at`. */
export function getCharge(rule: Rule, at: number): Charge {
  const { limit, window } = rule;
  const algorithm = rule.algorithm as CountedRule["algorithm"];
  const date = new Date(at);
  const offsetMs = window === "month" ? Date.UTC(date.getUTCFullYear(), date.getUTCMonth()) : 0;
  return {
    rule: { name: "", algorithm, limit, burst: getCapacity(rule), cost: 1 },
    key: "",
    grid: { lengthMs: durationMs(WINDOWS_MS[window]), offsetMs: durationMs(offsetMs) },
  };
}

export const getHandlerMs = ({ rules }: Setup): number =>
  Math.max(...rules.map(({ algorithm, window }) => (algorithm === "concurrent" ? WINDOWS_MS[window] : 0)));

export const getPop = ({ pops }: Setup, isolate: number): Pop => POPS[isolate % pops] as Pop;

/** On the virtual platform, a Durable Object takes at most this long to start and to write. */
const OBJECT_MS = 16;

export const getRoundTripMs = (from: Place, to: Place): number =>
  Math.ceil(2 * getOneWayMs(from, to) + OBJECT_MS);

/** Returns the margin for the network's delay: two round trips between the most distant POPs. In one POP it is 42 ms. */
export function getMarginMs({ pops }: Pick<Setup, "pops">): number {
  const used = POPS.slice(0, pops);
  return 2 * Math.max(...used.flatMap((from) => used.map((to) => getRoundTripMs(from, to))));
}

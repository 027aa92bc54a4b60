/** The rules of the model test, as the Worker gets them and as the model sees them. */

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** How long a reservation lasts. */
export const HOLD_MS = 30 * MINUTE;

/** These fields make every request wait for the owner, so that each decision has one right answer. */
const EXACT = { threshold: 1, lease: 0 };

export const RULES_IN_CODE = {
  monthly: { ...EXACT, limit: 6, limits: { pro: 12 }, window: "month" },
  slots: { limit: 2, algorithm: "concurrent", hold_max: "30m" },
} as const;

export const RULES_IN_TABLE = {
  fixed: { ...EXACT, limit: 5, limits: { pro: 9 }, window: "6h", algorithm: "fixed-window", align: "clock" },
  keyed: { ...EXACT, limit: 6, key: ["header:x-api-key"], window: "day" },
};

export type RuleName = keyof typeof RULES_IN_CODE | keyof typeof RULES_IN_TABLE;
export type Plan = "pro" | "free" | undefined;

export interface ModelRule {
  readonly limit: number;
  readonly proLimit?: number;
  readonly kind: "calendar" | "fixed" | "concurrent";
  /** True if a key stands for a second counter, which only commands reach. */
  readonly hasSecondCounter?: true;
  readonly longestPeriodMs: number;
  /** Returns the end of the period that contains `time`. A concurrency limit has no periods. */
  getPeriodEnd(time: number): number;
}

const getNextMultiple = (length: number) => (time: number) => length * (Math.floor(time / length) + 1);

export function getMonthEnd(time: number): number {
  const date = new Date(time);
  return Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + 1);
}

export const MODEL_RULES: Readonly<Record<RuleName, ModelRule>> = {
  monthly: { limit: 6, proLimit: 12, kind: "calendar", longestPeriodMs: 31 * DAY, getPeriodEnd: getMonthEnd },
  slots: {
    limit: 2,
    kind: "concurrent",
    longestPeriodMs: HOLD_MS,
    getPeriodEnd: () => Number.POSITIVE_INFINITY,
  },
  fixed: {
    limit: 5,
    proLimit: 9,
    kind: "fixed",
    longestPeriodMs: 6 * HOUR,
    getPeriodEnd: getNextMultiple(6 * HOUR),
  },
  keyed: {
    limit: 6,
    kind: "calendar",
    hasSecondCounter: true,
    longestPeriodMs: DAY,
    getPeriodEnd: getNextMultiple(DAY),
  },
};

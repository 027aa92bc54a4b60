/** Each script's default rule and load. Both k6 and Node load this file, so it contains only data. */

/** The parts of a rule that a script chooses. */
export interface RuleSettings {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly limit: number;
  readonly threshold: number;
  readonly windowSeconds: number;
  readonly algorithm: "fixed-window" | "sliding-window";
  /** `"auto"` is half the threshold. The default is 0. */
  readonly grace?: "auto";
  /** The number of owners that the rule's clients share. By default, each claimed client has its own. */
  readonly owners?: number;
  /** True if the rule sets only its limit and its window. The other fields then have to state the defaults. */
  readonly isDefault?: true;
}

export interface Plan extends RuleSettings {
  /** A short description for `--help`. */
  readonly description: string;
  /** The iterations per second, or the peak of a ramp. */
  readonly rate: number;
  readonly seconds: number;
  /** The most POPs that one client uses. The default is all of them. */
  readonly sources?: number;
}

/** Longer than any run, so that a run falls into one window and its counts are exact. */
const LONG_WINDOW = 30 * 86_400;

const base = {
  method: "GET",
  path: "/",
  limit: 20,
  threshold: 4,
  windowSeconds: LONG_WINDOW,
  algorithm: "fixed-window",
} as const;

/** The key is the script's file name. */
export const PLANS = {
  demo: {
    ...base,
    description: "the three steps of the demo, each with a check",
    grace: "auto",
    limit: 10,
    rate: 1,
    seconds: 10,
  },
  steady: {
    ...base,
    description: "many clients below the limit, so that none is rejected",
    isDefault: true,
    limit: 100,
    windowSeconds: 60,
    algorithm: "sliding-window",
    grace: "auto",
    rate: 50,
    seconds: 20,
  },
  "flash-crowd": {
    ...base,
    description: "one client at all POPs, at a rising rate",
    limit: 100,
    threshold: 10,
    rate: 100,
    seconds: 15,
  },
  "credential-stuffing": {
    ...base,
    description: "many clients, each with a few login attempts at two POPs",
    method: "POST",
    path: "/login",
    limit: 5,
    threshold: 3,
    rate: 20,
    seconds: 15,
    sources: 2,
  },
  spread: {
    ...base,
    description: "one client that spreads a few requests over all POPs",
    limit: 10,
    rate: 4,
    seconds: 10,
  },
  soak: {
    ...base,
    description: "mixed traffic over many windows, to detect memory leaks and stuck requests",
    limit: 20,
    windowSeconds: 10,
    algorithm: "sliding-window",
    rate: 50,
    seconds: 180,
  },
} as const satisfies Readonly<Record<string, Plan>>;

/** The soak test's second rule, for many short-lived clients that share their owners. */
export const SOAK_LOGIN = {
  ...base,
  method: "POST",
  path: "/login",
  limit: 4,
  threshold: 2,
  windowSeconds: 20,
  owners: 16,
} as const;

export type ScriptName = keyof typeof PLANS;

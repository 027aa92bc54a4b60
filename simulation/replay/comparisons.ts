/**
 * Evaluates three designs on the same requests: Onecount, one Durable Object call per request, and a separate counter
 * in each POP.
 */
import type { Bill } from "../../cli/cost/prices.ts";
import { estimateBillPerMillion, type MessageCounts, NO_MESSAGES } from "../../cli/cost/usage.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { ChargedRequest } from "./charges.ts";
import { ExactCounter, getWindowIndex } from "./exact-counter.ts";
import { type Accuracy, measureAccuracy } from "./measure.ts";
import type { VirtualRun } from "./virtual.ts";

export interface DesignResult {
  readonly name: "onecount" | "forward everything" | "per-POP only";
  /** The overshoot and the undershoot, summed over the enforced rules. Both are absent if no rule is enforced. */
  readonly excess?: number;
  readonly undershoot?: number;
  /** The rule with the highest peak, relative to the design's maximum. */
  readonly peak: Peak;
  /** The totals of the whole run. */
  readonly messages: MessageCounts;
  /** The cost of a million such requests. */
  readonly bill: Bill;
}

export interface Peak {
  readonly rule: string;
  /** The most requests that were allowed for one client in one window. */
  readonly admitted: number;
  readonly bound: number;
}

function countMessages({ tally, opened }: VirtualRun): MessageCounts {
  const { calls, asks, rowsWritten, announcements, frames, connections } = tally;
  return { calls, asks, rowsWritten, announcements, frames, connections, opened };
}

export const evaluateOnecount = (
  run: VirtualRun,
  accuracy: readonly Accuracy[],
  getBound: (rule: Rule) => number,
): DesignResult => ({
  name: "onecount",
  messages: countMessages(run),
  ...summarizeAccuracy(accuracy, getBound),
  bill: estimateBillPerMillion(countMessages(run), run.requests.length, run.farthestHubMs),
});

/**
 * Every request calls the Durable Object of each of its keys, which counts exactly and writes a row if it allows the
 * request.
 */
export function evaluateCentralCounter(
  requests: readonly ChargedRequest[],
  rules: readonly Rule[],
): DesignResult {
  const counter = new ExactCounter();
  let [calls, rowsWritten] = [0, 0];
  const accuracy = measureDesign(requests, rules, ({ sentAt, charges }) => {
    const isAdmitted = counter.admits(sentAt, filterEnforced(charges));
    calls += charges.length;
    if (isAdmitted) {
      rowsWritten += charges.length;
    }
    return isAdmitted;
  });
  const messages = { ...NO_MESSAGES, calls, asks: calls, rowsWritten, opened: countCreatedObjects(requests) };
  return {
    name: "forward everything",
    messages,
    ...summarizeAccuracy(accuracy, getMaxPerWindow),
    bill: estimateBillPerMillion(messages, requests.length, 0),
  };
}

/** Each POP counts only its own requests. @param spread the number of POPs that each client uses */
export function evaluatePerPopCounters(
  requests: readonly ChargedRequest[],
  rules: readonly Rule[],
  spread: number,
): DesignResult {
  const counters = new Map<number, ExactCounter>();
  const accuracy = measureDesign(requests, rules, ({ planned, sentAt, charges }) => {
    const counter = counters.getOrInsertComputed(planned.pop, () => new ExactCounter());
    return counter.admits(sentAt, filterEnforced(charges));
  });
  return {
    name: "per-POP only",
    messages: NO_MESSAGES,
    ...summarizeAccuracy(accuracy, (rule) => spread * getMaxPerWindow(rule)),
    bill: estimateBillPerMillion(NO_MESSAGES, requests.length, 0),
  };
}

const filterEnforced = (charges: ChargedRequest["charges"]): ChargedRequest["charges"] =>
  charges.filter(({ rule }) => rule.mode === "enforce");

/** The most requests that an exact counter allows in one window. */
const getMaxPerWindow = ({ algorithm, limit, burst, cost }: Rule): number =>
  Math.floor((algorithm === "token-bucket" ? burst + limit : limit) / cost);

/** Measures a limiter that decides with `admits`, which is called for each request in order. */
const measureDesign = (
  requests: readonly ChargedRequest[],
  rules: readonly Rule[],
  admits: (request: ChargedRequest) => boolean,
): readonly Accuracy[] =>
  measureAccuracy(
    rules,
    requests.map((request) => ({
      sentAt: request.sentAt,
      tookMs: 0,
      charges: request.charges,
      admitted: admits(request),
    })),
  );

/** Sums the wrong decisions of the enforced rules, and finds the highest peak. */
function summarizeAccuracy(
  accuracy: readonly Accuracy[],
  getBound: (rule: Rule) => number,
): Pick<DesignResult, "excess" | "undershoot" | "peak"> {
  const measured = accuracy.filter(({ excess }) => excess !== undefined);
  const sum = (getValue: (rule: Accuracy) => number | undefined): number =>
    measured.reduce((total, rule) => total + (getValue(rule) ?? 0), 0);
  const peaks = accuracy.map(({ rule, admittedPerWindowMax }) => ({
    rule: rule.name,
    admitted: admittedPerWindowMax,
    bound: getBound(rule),
  }));
  return {
    ...(measured.length > 0 && {
      excess: sum(({ excess }) => excess),
      undershoot: sum(({ falseDenials }) => falseDenials),
    }),
    peak: peaks.reduce((highest, candidate) =>
      candidate.admitted / candidate.bound > highest.admitted / highest.bound ? candidate : highest,
    ),
  };
}

/** Counts the objects that would be created. An object is deleted after a whole window without a request. */
function countCreatedObjects(requests: readonly ChargedRequest[]): number {
  const lastWindows = new Map<string, number>();
  let opened = 0;
  for (const { sentAt, charges } of requests) {
    for (const { rule, key, grid } of charges) {
      const name = `${rule.name} ${key}`;
      const window = getWindowIndex(grid, sentAt);
      if (window - (lastWindows.get(name) ?? Number.NEGATIVE_INFINITY) > 1) {
        opened += 1;
      }
      lastWindows.set(name, window);
    }
  }
  return opened;
}

/** Checks a client's allowed requests against the maximum overshoot. */
import type { Rule } from "../../shared/rules/rule.ts";
import { getCapacity } from "../simulator/checks/capacity.ts";
import type { AllowedRequest } from "./client.ts";
import { getLocalAllowance } from "./rule-cases.ts";

/**
 * Returns how far the allowed cost exceeds the maximum for this number of isolates. It is at most 0 if the guarantee
 * holds.
 * @param admitted in the order in which they were allowed
 */
export function getExcessOverBound(
  rule: Rule,
  isolates: number,
  admitted: readonly AllowedRequest[],
): number {
  if (rule.algorithm === "token-bucket") {
    return getBucketExcess(rule, isolates, admitted);
  }
  const highest =
    rule.algorithm === "fixed-window"
      ? getPeakInAlignedWindows(rule.window, admitted)
      : getPeakInAnyInterval(rule.window, admitted);
  return highest - rule.limit - (isolates - 1) * getLocalAllowance(rule);
}

/** Returns the highest cost of the requests that both arrived and were allowed within one interval of this length. */
export function getPeakInAnyInterval(lengthMs: number, admitted: readonly AllowedRequest[]): number {
  // A request is within each interval that ends between these two times.
  const changes = admitted
    .filter(({ arrivedAt, allowedAt }) => allowedAt < arrivedAt + lengthMs)
    .flatMap(({ arrivedAt, allowedAt, cost }) => [
      { at: allowedAt, cost },
      { at: arrivedAt + lengthMs, cost: -cost },
    ])
    .sort((a, b) => a.at - b.at || a.cost - b.cost);
  let [highest, sum] = [0, 0];
  for (const { cost } of changes) {
    sum += cost;
    highest = Math.max(highest, sum);
  }
  return highest;
}

/**
 * Returns the highest cost in a window, for windows that start at multiples of their length. A request that was in
 * flight when a window ended may count in either window, so it is assigned to give the lowest peak. That peak is the
 * highest average, over any consecutive windows, of the cost that can count only in those windows.
 */
export function getPeakInAlignedWindows(lengthMs: number, admitted: readonly AllowedRequest[]): number {
  const within = new Map<number, number>();
  /** The cost that was in flight at the end of each window. */
  const spanning = new Map<number, number>();
  for (const { arrivedAt, allowedAt, cost } of admitted) {
    const [from, to] = [Math.floor(arrivedAt / lengthMs), Math.floor(allowedAt / lengthMs)];
    const counts = from === to ? within : spanning;
    counts.set(from, (counts.get(from) ?? 0) + cost);
  }
  const windows = [...within.keys(), ...spanning.keys()];
  const end = Math.max(...windows) + 1;
  let highest = 0;
  for (const first of windows) {
    let sum = 0;
    for (let last = first; last <= end; last += 1) {
      sum += within.get(last) ?? 0;
      highest = Math.max(highest, Math.ceil(sum / (last - first + 1)));
      const inFlight = spanning.get(last);
      // No request spans this boundary, so later windows are independent.
      if (inFlight === undefined) {
        break;
      }
      sum += inFlight;
    }
  }
  return highest;
}

/**
 * In any interval of length τ, a bucket allows B + L·τ/W. Each isolate adds its local allowance for every window that
 * the interval touches. The interval starts when the first of its requests arrives.
 */
function getBucketExcess(rule: Rule, isolates: number, admitted: readonly AllowedRequest[]): number {
  const allowance = isolates * getLocalAllowance(rule);
  /** The maximum cost that may be allowed up to a time, apart from a constant. */
  const getMaxAllowed = (at: number): number =>
    (rule.limit * at) / rule.window + allowance * Math.floor(at / rule.window);
  let highest = 0;
  let sum = 0;
  /** The most unused quota at the arrival of any request so far. The worst interval starts at that request. */
  let start = Number.NEGATIVE_INFINITY;
  for (const { arrivedAt, allowedAt, cost } of admitted) {
    start = Math.max(start, getMaxAllowed(arrivedAt) - sum);
    sum += cost;
    highest = Math.max(highest, start + sum - getMaxAllowed(allowedAt));
  }
  return highest - allowance - getCapacity(rule);
}

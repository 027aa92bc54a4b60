/**
 * Finds redundant rules: rules that never act, because another rule always rejects the client first.
 *
 * Both rules are treated as exact counters with reachable owners, so the local allowance is ignored. The
 * first rule must count every request of the second (see overlaps.ts), by the same key and at the same or a
 * higher cost. It must not claim a client later, and it must not be more lenient while an owner is
 * unreachable. When in doubt, a rule is not reported.
 *
 * The check then compares the maximum that the first rule allows in a window of the second with the amount
 * that the second always allows. W is the first rule's window:
 *
 *    first rule      allows at most, in any interval τ
 *    sliding window  limit × ⌈τ/W⌉
 *    fixed window    limit × (⌈τ/W⌉ + 1), because τ touches that many windows
 *                    limit × ⌈τ/W⌉ if the second rule also has fixed windows, both are aligned to the clock,
 *                    and one length divides the other
 *                    (calendar windows: W is their shortest length; limit if both rules have the same ones)
 *    token bucket    burst + limit × τ/W
 *
 *    second rule     always allows
 *    windows         its limit, in τ = its window
 *    token bucket    all traffic that passes a bucket that is no larger and refills no faster
 */

import { ALGORITHMS, MAX_ALLOWED } from "../../../shared/algorithms/table.ts";
import { type Calendar, MIN_WINDOW_LENGTH } from "../../../shared/calendar.ts";
import { getLocalAllowance } from "../../../shared/rules/bounds/bound.ts";
import { dependsOnResponse } from "../../../shared/rules/costs/response-cost.ts";
import { isEnforced } from "../../../shared/rules/enforced.ts";
import { listExceptions } from "../../../shared/rules/matching/exceptions.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { coversConditions, coversRule } from "./overlaps.ts";

/** True if `rule` never acts because `other` always rejects the client first. */
export function isMadeRedundantBy(rule: Rule, other: Rule): boolean {
  if (!isEnforced(other) || rule.mode === "shadow" || rejectsWithoutCounting(rule)) {
    return false;
  }
  return countsAtLeastAsMuch(other, rule) && isAtLeastAsStrict(other, rule) && reachesLimitFirst(other, rule);
}

/**
 * True if `other` also covers other paths, and stops an ordinary client below the limit of `rule`. Unlike a redundant
 * rule, `rule` may still act: in an outage, on prefetches, or on a client in an `allow` or `deny` list.
 */
export function isCappedBy(rule: Rule, other: Rule): boolean {
  const isWider = !coversConditions({ paths: rule.match.paths }, { paths: other.match.paths });
  if (!isWider || !isEnforced(other) || rule.mode === "shadow" || rule.atOnce !== other.atOnce) {
    return false;
  }
  const not = listExceptions(other.match).filter(
    ({ headers = {} }) => !Object.keys(headers).some((name) => /prefetch|purpose$/.test(name)),
  );
  const hasHigherRate = rule.limit * other.window > other.limit * rule.window;
  return (
    hasHigherRate &&
    countsAtLeastAsMuch({ ...other, allow: [], match: { ...other.match, not } }, rule) &&
    reachesLimitFirst(other, rule) &&
    rule.limit > other.limit
  );
}

/** True if the rule rejects some requests regardless of their counter. */
const rejectsWithoutCounting = ({ deny, missing }: Rule): boolean => deny.length > 0 || missing === "deny";

function countsAtLeastAsMuch(other: Rule, rule: Rule): boolean {
  const sameKey =
    other.key.length === rule.key.length && other.key.every((part, index) => part === rule.key[index]);
  const sameClients = sameKey && other.ipv6Prefix === rule.ipv6Prefix && other.ipv4Prefix === rule.ipv4Prefix;
  // With `missing = "ip"`, a request that lacks a key part is still counted. With "skip" it is not.
  const sameMissing = other.missing === rule.missing || other.missing === "ip";
  // A rule that depends on responses does not charge every request, so it can allow more than its limit.
  const plainCosts =
    other.costBy === undefined &&
    rule.costBy === undefined &&
    !dependsOnResponse(other) &&
    rule.costAfter === undefined;
  return sameClients && sameMissing && plainCosts && other.cost >= rule.cost && coversRule(other, rule);
}

const LENIENCY = { closed: 0, local: 1, open: 2 } as const;

// An automatic threshold can fall to 1.
const getMinLocalAllowance = (rule: Rule): number =>
  rule.excessMax === undefined ? getLocalAllowance(rule) : 0;

const isAtLeastAsStrict = (other: Rule, rule: Rule): boolean =>
  getLocalAllowance(other) <= getMinLocalAllowance(rule) &&
  LENIENCY[other.onFailure] <= LENIENCY[rule.onFailure];

function reachesLimitFirst(other: Rule, rule: Rule): boolean {
  if (!ALGORITHMS[rule.algorithm].refillsEvenly) {
    return rule.limit >= getMaxAllowedInWindow(other, rule);
  }
  if (!ALGORITHMS[other.algorithm].refillsEvenly || other.burst > rule.burst) {
    return false;
  }
  // Compares two rates by cross-multiplication, because limit times window is exact below 2^53.
  return other.limit * rule.window <= rule.limit * other.window;
}

const isClockAligned = ({ align, calendar }: Rule): boolean => align === "clock" && calendar === undefined;

const isSameCalendar = (calendar: Calendar, other: Calendar | undefined): boolean =>
  calendar.unit === other?.unit && calendar.timeZone === other.timeZone;

/** Returns the maximum cost that `other` allows in one window of `rule`. */
function getMaxAllowedInWindow(other: Rule, rule: Rule): number {
  const { calendar } = other;
  if (calendar !== undefined && isSameCalendar(calendar, rule.calendar)) {
    return other.limit;
  }
  if (rule.calendar?.unit === "forever") {
    return calendar?.unit === "forever" ? other.limit : Number.POSITIVE_INFINITY;
  }
  const windowRatio =
    rule.window / (calendar === undefined ? other.window : MIN_WINDOW_LENGTH[calendar.unit]);
  const nested = rule.window % other.window === 0 || other.window % rule.window === 0;
  const aligned =
    ALGORITHMS[rule.algorithm].hasFixedWindows && nested && isClockAligned(rule) && isClockAligned(other);
  return MAX_ALLOWED[other.algorithm](other, windowRatio, aligned);
}

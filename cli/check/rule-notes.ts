/** Builds notes about rules that may be intended, but whose effect is easy to overlook. */
import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import { quote } from "../../shared/quote.ts";
import { getLocalAllowance } from "../../shared/rules/bound.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { formatDuration } from "../../shared/time.ts";
import { isOnAllTraffic } from "./assets.ts";
import type { RuleWithPlans } from "./rule-warnings/rule-groups.ts";
import { findUnlikelyConditions } from "./rule-warnings/unlikely-conditions.ts";

export function getRuleNotes(entry: RuleWithPlans, addsCredits: boolean | undefined): readonly string[] {
  const notes = [
    ...entry.rules.flatMap((rule) => [
      describeFailClosed(rule),
      describeSiteWideCount(rule),
      describeShortBan(rule),
    ]),
    ...findUnlikelyConditions(entry.rules[0], entry.rules)
      .filter(({ level }) => level === "note")
      .map(
        ({ at, text }) =>
          `may miss requests in ${at.filter((key) => typeof key === "string").join(".")}: ${text}`,
      ),
    sellsOnlyCredits(entry, addsCredits)
      ? "has a limit of 0, so it rejects every request that credits do not pay for"
      : undefined,
  ];
  return notes.flatMap((note) => (note === undefined ? [] : `the rule ${quote(entry.name)} ${note}`));
}

/** @param addsCredits whether the Worker has a way to add credits */
export const sellsOnlyCredits = ({ rules }: RuleWithPlans, addsCredits: boolean | undefined): boolean =>
  addsCredits === true &&
  rules.every((rule) => rule.limit === 0 && ALGORITHMS[rule.algorithm].hasFixedWindows);

function describeFailClosed(rule: Rule): string | undefined {
  if (rule.onFailure !== "closed" || rule.limit === 0 || getLocalAllowance(rule) === 0) return undefined;
  return 'has on_failure = "closed" but is not exact, so each isolate still allows a client\'s first requests during an outage. To reject those too, set exact = true';
}

function describeSiteWideCount(rule: Rule): string | undefined {
  if (rule.count === undefined || !isOnAllTraffic(rule)) return undefined;
  return "has count on all traffic. Each request reserves quota until its response is known, so the limit also caps a client's parallel requests. Narrow its match, or keep the limit above the number of requests that a page sends at once";
}

function describeShortBan({
  blockFor,
  blockAgain = [],
  window,
  limit,
  cost,
  algorithm,
  atOnce,
}: Rule): string | undefined {
  if (blockFor === undefined || atOnce === true || limit === 0) return undefined;
  const { refillsEvenly } = ALGORITHMS[algorithm];
  const recoveryMs = refillsEvenly ? (window * cost) / limit : window;
  if (blockFor >= recoveryMs || !blockAgain.some((length) => length > blockFor)) return undefined;
  const period = refillsEvenly ? "the time to refill one request" : "its window";
  return `has a first ban of ${formatDuration(blockFor)}, which is shorter than ${period}. A client that retries after that ban can still be over the limit, and then gets the next longer ban. Lengthen the first entry of block_for`;
}

/** Builds notes about rules that may be intended, but whose effect is easy to overlook. */
import { ALGORITHMS } from "../../../shared/algorithms/table.ts";
import { quote } from "../../../shared/quote.ts";
import { getLocalAllowance } from "../../../shared/rules/bounds/bound.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { durationMs, formatDuration } from "../../../shared/time.ts";
import { isOnAllTraffic } from "../context/assets.ts";
import type { Check } from "../context/check-types.ts";
import { withAttemptAccuracy } from "../context/context.ts";
import { groupRuleVariants, type RuleWithPlans } from "../context/rule-groups.ts";
import { findUnlikelyConditions } from "./unlikely-conditions.ts";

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
  if (rule.onFailure !== "closed" || rule.limit === 0 || getLocalAllowance(rule) === 0) {
    return undefined;
  }
  return 'has on_failure = "closed" but is not exact, so each isolate still allows a client\'s first requests during an outage. To reject those too, set exact = true';
}

function describeSiteWideCount(rule: Rule): string | undefined {
  if (rule.count === undefined || !isOnAllTraffic(rule)) {
    return undefined;
  }
  return "has count on all traffic. Each request reserves quota until its response is known, so the limit also caps a client's parallel requests. Narrow its match, or keep the limit above the number of requests that a page sends at once";
}

/** A ban does not reset the counter, so a client can be over its limit for longer than it is banned. */
function describeShortBan(rule: Rule): string | undefined {
  const { blockFor, blockAgain = [], window, limit, cost, algorithm, atOnce, action } = rule;
  if (blockFor === undefined || atOnce === true || limit === 0 || action.kind === "tag") {
    return undefined;
  }
  if (rule.calendar?.unit === "forever") {
    return 'has a ban, but a ban does not reset the counter. Under the window "forever", a retry after the ban starts another one';
  }
  const { refillsEvenly, hasFixedWindows } = ALGORITHMS[algorithm];
  const recoveryMs = refillsEvenly ? durationMs(Math.ceil((window * cost) / limit / 1_000) * 1_000) : window;
  if (blockFor >= recoveryMs) {
    return undefined;
  }
  const recovery = refillsEvenly
    ? "one request has refilled"
    : hasFixedWindows
      ? "its window ends"
      : "its oldest request has left the window";
  const [ban, next] = blockAgain.some((length) => length > blockFor)
    ? ["first ban", "the next longer ban"]
    : ["ban", "another ban"];
  const length = formatDuration(recoveryMs);
  return `has a ${ban} of ${formatDuration(blockFor)}, but a ban does not reset the counter. The client is rejected for up to ${length}, until ${recovery}. A retry between the end of the ban and that time starts ${next}. Shorten the window, or ban for at least ${length} in block_for`;
}

export const ruleEffectCheck: Check = {
  codes: {},
  run({ code, ruleSets, rules }) {
    const asApplied = (rule: Rule): Rule =>
      withAttemptAccuracy(rule, rules.find(({ name }) => name === rule.name)?.appliedBy);
    const baseRules = ruleSets.flatMap((ruleSet) => groupRuleVariants(ruleSet.rules.map(asApplied)));
    return { notes: baseRules.flatMap((entry) => getRuleNotes(entry, code.addsCredits)) };
  },
};

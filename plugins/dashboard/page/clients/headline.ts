/**
 * The headline for an on-call engineer: how many clients are limited, how many requests are rejected, and by
 * which rule. Pure.
 */

import { formatCount, formatRate, pluralize, roundToTwoDigits } from "../format.ts";
import type { LimitedOverview } from "./limited-overview.ts";

/** The fractions of clients from which the headline says "nearly all" and "most". */
const NEARLY_ALL_FRACTION = 0.9;
const MOST_FRACTION = 0.6;

export interface Headline {
  readonly text: string;
  /** The rule that limits most clients, if there is one. Shown after the text. */
  readonly rule: string | undefined;
}

/**
 * Builds a headline, such as the text `1,801 clients limited · 12 rejected/s · nearly all by` with the rule
 * `search`.
 * @param ruleFilter the selected rule
 * @param isPast true if the dashboard shows an earlier time
 * @param banned the number of banned clients in the table that have had no request rejected lately. The table has
 *   only some of them.
 */
export function buildHeadline(
  { clients, isEstimate, isAtLeast, deniedPerSecond = 0, rules }: Omit<LimitedOverview, "lines" | "more">,
  ruleFilter?: string,
  isPast = false,
  banned = 0,
): Headline {
  if (clients === undefined) {
    return { text: "Loading limited clients…", rule: undefined };
  }
  const rateText = `${formatRate(deniedPerSecond)} rejected/s`;
  if (clients === 0) {
    if (banned > 0) {
      return { text: `At least ${pluralize(banned, "client")} banned · ${rateText}`, rule: undefined };
    }
    // Denials are reported a little earlier than the clients they belong to.
    if (deniedPerSecond > 0) {
      return {
        text: `${rateText} · ${isPast ? "no clients were recorded" : "identifying the clients…"}`,
        rule: undefined,
      };
    }
    const byRule = ruleFilter === undefined ? "" : ` by ${ruleFilter}`;
    if (isPast) {
      return { text: `No clients were limited${byRule} at this time.`, rule: undefined };
    }
    return isAtLeast
      ? {
          text: `No limited clients are known${byRule && ` under ${ruleFilter}`}, but some regions are not reporting.`,
          rule: undefined,
        }
      : { text: `No clients are limited${byRule}.`, rule: undefined };
  }
  const number = isEstimate ? `About ${formatCount(roundToTwoDigits(clients))}` : formatCount(clients);
  const countText = `${isAtLeast ? "At least " : ""}${isAtLeast ? number.toLowerCase() : number}`;
  const verb = !isPast ? "limited" : clients === 1 ? "was limited" : "were limited";
  const text = `${countText} ${clients === 1 ? "client" : "clients"} ${verb}${banned > 0 ? `, at least ${formatCount(banned)} more banned` : ""} · ${rateText}`;
  const [topRule] = rules;
  const fraction = (topRule?.clients ?? 0) / clients;
  if (ruleFilter !== undefined) {
    return { text: `${text} · by`, rule: ruleFilter };
  }
  if (topRule === undefined || fraction < MOST_FRACTION) {
    return { text, rule: undefined };
  }
  const quantifier = rules.length === 1 ? "all" : fraction >= NEARLY_ALL_FRACTION ? "nearly all" : "most";
  return { text: `${text} · ${clients === 1 ? "by" : `${quantifier} by`}`, rule: topRule.rule };
}

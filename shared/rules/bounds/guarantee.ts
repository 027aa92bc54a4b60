/** Describes a rule's guarantee as text. `bound.ts` has the formulas. */

import { describeEviction, NO_OVERSHOOT } from "../../algorithms/definition.ts";
import { ALGORITHMS, BOUND_DESCRIPTIONS } from "../../algorithms/table.ts";
import { unreachable } from "../../assert.ts";
import { formatCount } from "../../format-value.ts";
import { durationMs, formatDuration } from "../../time.ts";
import { isUnlimited } from "../../unlimited.ts";
import type { Rule } from "../rule.ts";
import { getLocalAllowance } from "./bound.ts";
import { getCapacity } from "./capacity.ts";
import { getMaxLeased, isLongWindow } from "./lease-limits.ts";
import { getTargetOvershoot } from "./threshold.ts";

type GuaranteeFields = Pick<
  Rule,
  | "limit"
  | "burst"
  | "threshold"
  | "excessMax"
  | "grace"
  | "lease"
  | "window"
  | "algorithm"
  | "atOnce"
  | "calendar"
  | "onFailure"
  | "blockFor"
  | "blockAgain"
  | "mode"
> &
  Partial<Pick<Rule, "align">>;

function describeOvershoot(rule: GuaranteeFields): string {
  const localAllowance = getLocalAllowance(rule);
  if (localAllowance === 0) {
    return NO_OVERSHOOT;
  }
  const worstCase = `plus ${localAllowance} for each additional isolate that sees the client ${describeEviction(localAllowance)}`;
  return rule.excessMax === undefined ? worstCase : `${describeTargetOvershoot(rule)}; at worst ${worstCase}`;
}

/** Describes the overshoot that an automatic threshold aims for. */
const describeTargetOvershoot = (rule: GuaranteeFields): string =>
  `plus ${getTargetOvershoot(rule)} unless more isolates see the client than estimated`;

/** Describes the limit per window, or for any interval. */
function describeLimit(rule: GuaranteeFields): readonly string[] {
  const { algorithm, limit, burst } = rule;
  const window = formatDuration(rule.window);
  if (rule.atOnce === true) {
    return [
      `at most ${formatCount(limit, "concurrent request")} worldwide, each counted for up to ${window}`,
    ];
  }
  if (rule.calendar?.unit === "forever") {
    return [`at most ${limit} in total worldwide, ${describeOvershoot(rule)}`];
  }
  return BOUND_DESCRIPTIONS[algorithm]({
    limit,
    burst,
    localAllowance: getLocalAllowance(rule),
    window,
    period: describeWindow(rule),
    windowOvershoot: describeOvershoot(rule),
    targetOvershoot: rule.excessMax === undefined ? undefined : describeTargetOvershoot(rule),
  });
}

const describeWindow = ({ window, calendar, align }: GuaranteeFields): string =>
  calendar === undefined
    ? `window of ${formatDuration(window)}${align === "first-request" ? " (from the client's first request)" : ""}`
    : `calendar ${calendar.unit} (${calendar.timeZone})`;

function describeBans({ blockFor, blockAgain = [] }: GuaranteeFields): readonly string[] {
  if (blockFor === undefined) {
    return [];
  }
  const lengths = [blockFor, ...blockAgain].map(formatDuration).join(", then for ");
  return [`a client that exceeds the limit is banned for ${lengths}`];
}

function describeLeases({ lease, limit, burst, window, calendar }: GuaranteeFields): readonly string[] {
  const maxLeased = getMaxLeased(limit, window, burst);
  if (lease === 0 || maxLeased === 0) {
    return [];
  }
  const length = isLongWindow(window)
    ? `about ${formatDuration(window)}`
    : formatDuration(durationMs(2 * window));
  const lifetime = calendar === undefined ? `for up to ${length}` : `until the ${calendar.unit} ends`;
  return [
    `isolates lease up to ${maxLeased} of the limit in advance and return it when others need it; if an isolate is evicted, its unused quota is unavailable ${lifetime}`,
  ];
}

function describeFailureMode({ onFailure, algorithm, limit, burst, window }: GuaranteeFields): string {
  switch (onFailure) {
    case "local": {
      // Isolates count in windows under every algorithm, so name the window for a token bucket too.
      const when = ALGORITHMS[algorithm].refillsEvenly ? ` in each window of ${formatDuration(window)}` : "";
      const maxPerIsolate = getCapacity({ algorithm, limit, burst });
      return `on_failure = local adds up to ${maxPerIsolate}${when} for each isolate that cannot reach the owner`;
    }
    case "open":
      return "on_failure = open allows all requests while the owner is unreachable";
    case "closed":
      return "on_failure = closed responds with 503 while the owner is unreachable";
    default:
      return unreachable(onFailure);
  }
}

/** Describes the rule's guarantee in one sentence. */
export function explainBound(rule: GuaranteeFields): string {
  if (isUnlimited(rule.limit)) {
    return `unlimited; requests are still counted${rule.onFailure === "closed" ? `; ${describeFailureMode(rule)}` : ""}.`;
  }
  const shadow = rule.mode === "shadow" ? "mode = shadow: rejects no requests; if enforced: " : "";
  return `${shadow}${[...describeLimit(rule), ...describeLeases(rule), ...describeBans(rule), describeFailureMode(rule)].join("; ")}.`;
}

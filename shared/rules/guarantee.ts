/** Describes a rule's guarantee as text. `bound.ts` has the formulas. */
import { ALGORITHMS } from "../algorithms/table.ts";
import { unreachable } from "../assert.ts";
import { durationMs, formatDuration } from "../time.ts";
import { getLocalAllowance } from "./bound.ts";
import { getCapacity } from "./capacity.ts";
import { getMaxLeased, isLongWindow } from "./lease-limits.ts";
import type { Rule } from "./rule.ts";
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
>;

function describeOvershoot(rule: GuaranteeFields): string {
  const localAllowance = getLocalAllowance(rule);
  if (localAllowance === 0) return "whatever number of isolates sees the client";
  const worstCase = `plus ${localAllowance} for each further isolate that sees the client (and ${localAllowance} if an isolate had to forget it)`;
  return rule.excessMax === undefined ? worstCase : `${describeTargetOvershoot(rule)}; at worst ${worstCase}`;
}

/** Describes the overshoot that an automatic threshold aims for. */
const describeTargetOvershoot = (rule: GuaranteeFields): string =>
  `plus ${getTargetOvershoot(rule)} as long as no more isolates see the client than the estimate says`;

/** Describes the limit per window, or for any interval. */
function describeLimit(rule: GuaranteeFields): readonly string[] {
  const { algorithm, limit, burst } = rule;
  const window = formatDuration(rule.window);
  if (rule.atOnce === true)
    return [`at most ${limit} under way at once worldwide, each counted for ${window} at most`];
  return ALGORITHMS[algorithm].describeBound({
    limit,
    burst,
    localAllowance: getLocalAllowance(rule),
    window,
    period: describeWindow(rule),
    windowOvershoot: describeOvershoot(rule),
    targetOvershoot: rule.excessMax === undefined ? undefined : describeTargetOvershoot(rule),
  });
}

const describeWindow = ({ window, calendar }: GuaranteeFields): string =>
  calendar === undefined
    ? `window of ${formatDuration(window)}`
    : `${calendar.unit} of the calendar (${calendar.timeZone})`;

function describeBans({ blockFor, blockAgain = [] }: GuaranteeFields): readonly string[] {
  if (blockFor === undefined) return [];
  const lengths = [blockFor, ...blockAgain].map(formatDuration).join(", the next time for ");
  return [`a client that is denied stays blocked for ${lengths} from its first denial on`];
}

function describeLeases({ lease, limit, window, calendar }: GuaranteeFields): readonly string[] {
  const maxLeased = getMaxLeased(limit, window);
  if (lease === 0 || maxLeased === 0) return [];
  const length = isLongWindow(window)
    ? `about ${formatDuration(window)}`
    : formatDuration(durationMs(2 * window));
  const lifetime = calendar === undefined ? `for ${length} at most` : `until the ${calendar.unit} ends`;
  return [
    `isolates are lent up to ${maxLeased} of it ahead of requests, which come back when others need them; one that ends without a word takes its part along, ${lifetime}`,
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
      return "on_failure = open: unbounded while the owner cannot be reached";
    case "closed":
      return "on_failure = closed adds nothing, requests get 503 while the owner cannot be reached";
    default:
      return unreachable(onFailure);
  }
}

/** Describes the rule's guarantee in one sentence. */
export function explainBound(rule: GuaranteeFields): string {
  const shadow = rule.mode === "shadow" ? "mode = shadow: it denies nothing; enforced, it would be: " : "";
  return `${shadow}${[...describeLimit(rule), ...describeLeases(rule), ...describeBans(rule), describeFailureMode(rule)].join("; ")}.`;
}

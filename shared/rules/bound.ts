/**
 * A rule's guarantee, as a number and as text. docs/guarantees.md has the reasoning, and the simulator checks
 * the upper bound.
 */
import { unreachable } from "../assert.ts";
import { durationMs, formatDuration } from "../time.ts";
import { getCapacity } from "./capacity.ts";
import { getMaxLeased, isLongWindow } from "./lease-limits.ts";
import type { Rule } from "./rule.ts";
import { getTargetOvershoot } from "./threshold.ts";

/**
 * The fields that determine the local allowance: the cost that one isolate may allow in a window before the
 * owner has counted it. The allowance is `threshold − 1 + grace`.
 */
export interface LocalAllowanceSettings {
  readonly threshold: number;
  /** Defaults to 0. */
  readonly grace?: number;
}

export const getLocalAllowance = ({ threshold, grace = 0 }: LocalAllowanceSettings): number =>
  threshold - 1 + grace;

/**
 * Returns the maximum cost that `sources` isolates allow together in any interval of one window's length (for
 * fixed windows, in each window): `limit + (sources − 1) × (threshold − 1 + grace)`.
 *
 * The bound holds even if all announcements are lost and owners restart. An isolate that evicted the client's
 * entry in that time counts twice. Requests allowed by `on_failure` come on top of the bound.
 */
export const getWindowBound = (rule: LocalAllowanceSettings & { limit: number; sources: number }): number =>
  rule.sources < 1 ? 0 : rule.limit + (rule.sources - 1) * getLocalAllowance(rule);

/**
 * Returns the maximum cost that `sources` isolates allow together under a token bucket, in an interval of
 * `windows` window lengths (which may be a fraction): `burst + limit × windows + sources × (threshold − 1 +
 * grace) × n`.
 *
 * The owner grants at most `burst` at the start, and `limit × windows` during the interval. Cost from the
 * local allowance only drains the bucket afterwards, so it is added to the bound. Each isolate may spend
 * `threshold − 1 + grace` in each of its windows, and an interval touches up to `n = ⌈windows⌉ + 1` windows.
 * Debt below −limit is forgiven, but it came from the local allowance, so the bound includes it.
 *
 * The interval is measured at the owner. At the isolate that uses a lease, it is longer by the latency of the
 * reply. Evictions and `on_failure` add the same amount as in `getWindowBound`.
 */
export function getBucketBound(
  rule: LocalAllowanceSettings & { limit: number; burst: number; sources: number; windows: number },
): number {
  if (rule.sources < 1) return 0;
  const spentLocally = rule.sources * getLocalAllowance(rule) * (Math.ceil(rule.windows) + 1);
  return rule.burst + rule.limit * rule.windows + spentLocally;
}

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
  const { algorithm, limit } = rule;
  const window = formatDuration(rule.window);
  if (rule.atOnce === true)
    return [`at most ${limit} under way at once worldwide, each counted for ${window} at most`];
  switch (algorithm) {
    case "fixed-window":
      return [
        `at most ${limit} in every ${describeWindow(rule)} worldwide, ${describeOvershoot(rule)}`,
        "a client may use up two windows back to back, at the edge between them",
      ];
    case "sliding-window":
      return [`at most ${limit} in any ${window} worldwide, ${describeOvershoot(rule)}`];
    case "token-bucket":
      return describeBucket(rule, window);
    default:
      return unreachable(algorithm);
  }
}

const describeWindow = ({ window, calendar }: GuaranteeFields): string =>
  calendar === undefined
    ? `window of ${formatDuration(window)}`
    : `${calendar.unit} of the calendar (${calendar.timeZone})`;

function describeBucket(rule: GuaranteeFields, window: string): readonly string[] {
  const { limit, burst } = rule;
  const limitText = `in any time τ at most ${burst} + ${limit}·τ/${window} worldwide`;
  const localAllowance = getLocalAllowance(rule);
  if (localAllowance === 0) return [`${limitText}, whatever number of isolates sees the client`];
  return [
    `${limitText}, ${describeBucketTarget(rule, window)}plus ${localAllowance} for each isolate and each window of ${window} that τ touches (and ${localAllowance} if an isolate had to forget the client)`,
    `what isolates admitted without asking may leave the bucket at most ${limit} in debt`,
  ];
}

const describeBucketTarget = (rule: GuaranteeFields, window: string): string =>
  rule.excessMax === undefined
    ? ""
    : `${describeTargetOvershoot(rule)}, for each window of ${window} that τ touches; at worst `;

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
      const when = algorithm === "token-bucket" ? ` in each window of ${formatDuration(window)}` : "";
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

/**
 * A rule's guarantee, as a number and in words. docs/guarantees.md has the reasoning, and the simulator
 * checks the bound.
 */
import { unreachable } from "../assert.ts";
import { durationMs, formatDuration } from "../time.ts";
import { capacity } from "./capacity.ts";
import { isLongWindow, loansMax } from "./loans.ts";
import type { Rule } from "./rule.ts";
import { excessOf } from "./threshold.ts";

/**
 * The cost that one isolate may admit in a window before the owner has counted it: silent credit and grace.
 */
export interface SilentAllowance {
  readonly threshold: number;
  /** 0 if missing. */
  readonly grace?: number;
}

export const silentMost = ({ threshold, grace = 0 }: SilentAllowance): number => threshold - 1 + grace;

/**
 * The most cost that `sources` isolates admit together in any interval of one window's length (for fixed
 * windows: in each window): `limit + (sources − 1) × (threshold − 1 + grace)`. The bound holds even if all
 * announcements are lost and owners restart. An isolate that evicted the client's entry in that time counts
 * twice. Requests admitted by `on_failure` are added.
 */
export const bound = (rule: SilentAllowance & { limit: number; sources: number }): number =>
  rule.sources < 1 ? 0 : rule.limit + (rule.sources - 1) * silentMost(rule);

/**
 * The most cost that `sources` isolates admit together under a token bucket, in an interval of `windows`
 * window lengths (also a fraction): `burst + limit × windows + sources × (threshold − 1 + grace) × n`.
 *
 * The owner grants at most `burst` at the start, and `limit × windows` during the interval. Silent spending
 * only drains the bucket, so it is added: each isolate may spend `threshold − 1 + grace` in each of its
 * windows, and an interval touches up to `n = ⌈windows⌉ + 1` of them. Debt below −limit is forgiven, but it
 * was spent silently and is included.
 *
 * The interval is measured at the owner. Where the credit is used, it is longer by the time of an answer.
 * Evictions and `on_failure` add the same as in `bound`.
 */
export function bucketBound(
  rule: SilentAllowance & { limit: number; burst: number; sources: number; windows: number },
): number {
  if (rule.sources < 1) return 0;
  const silent = rule.sources * silentMost(rule) * (Math.ceil(rule.windows) + 1);
  return rule.burst + rule.limit * rule.windows + silent;
}

type Guaranteed = Pick<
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

function silentPart(rule: Guaranteed): string {
  const silent = silentMost(rule);
  if (silent === 0) return "whatever number of isolates sees the client";
  const worst = `plus ${silent} for each further isolate that sees the client (and ${silent} if an isolate had to forget it)`;
  return rule.excessMax === undefined ? worst : `${allowedPart(rule)}; at worst ${worst}`;
}

/** The excess that an automatic threshold aims at. */
const allowedPart = (rule: Guaranteed): string =>
  `plus ${excessOf(rule)} as long as no more isolates see the client than the estimate says`;

/** The limits per window, or for any interval. */
function mostParts(rule: Guaranteed): readonly string[] {
  const { algorithm, limit } = rule;
  const window = formatDuration(rule.window);
  if (rule.atOnce === true)
    return [`at most ${limit} under way at once worldwide, each counted for ${window} at most`];
  switch (algorithm) {
    case "fixed-window":
      return [
        `at most ${limit} in every ${everyWindow(rule)} worldwide, ${silentPart(rule)}`,
        "a client may use up two windows back to back, at the edge between them",
      ];
    case "sliding-window":
      return [`at most ${limit} in any ${window} worldwide, ${silentPart(rule)}`];
    case "token-bucket":
      return bucketParts(rule, window);
    default:
      return unreachable(algorithm);
  }
}

const everyWindow = ({ window, calendar }: Guaranteed): string =>
  calendar === undefined
    ? `window of ${formatDuration(window)}`
    : `${calendar.unit} of the calendar (${calendar.timeZone})`;

function bucketParts(rule: Guaranteed, window: string): readonly string[] {
  const { limit, burst } = rule;
  const most = `in any time τ at most ${burst} + ${limit}·τ/${window} worldwide`;
  const silent = silentMost(rule);
  if (silent === 0) return [`${most}, whatever number of isolates sees the client`];
  return [
    `${most}, ${bucketAllowed(rule, window)}plus ${silent} for each isolate and each window of ${window} that τ touches (and ${silent} if an isolate had to forget the client)`,
    `what isolates admitted without asking may leave the bucket at most ${limit} in debt`,
  ];
}

const bucketAllowed = (rule: Guaranteed, window: string): string =>
  rule.excessMax === undefined
    ? ""
    : `${allowedPart(rule)}, for each window of ${window} that τ touches; at worst `;

function blockPart({ blockFor, blockAgain = [] }: Guaranteed): readonly string[] {
  if (blockFor === undefined) return [];
  const lengths = [blockFor, ...blockAgain].map(formatDuration).join(", the next time for ");
  return [`a client that is denied stays blocked for ${lengths} from its first denial on`];
}

function leasePart({ lease, limit, window, calendar }: Guaranteed): readonly string[] {
  const most = loansMax(limit, window);
  if (lease === 0 || most === 0) return [];
  const length = isLongWindow(window)
    ? `about ${formatDuration(window)}`
    : formatDuration(durationMs(2 * window));
  const life = calendar === undefined ? `for ${length} at most` : `until the ${calendar.unit} ends`;
  return [
    `isolates are lent up to ${most} of it ahead of requests, which come back when others need them; one that ends without a word takes its part along, ${life}`,
  ];
}

function failurePart({ onFailure, algorithm, limit, burst, window }: Guaranteed): string {
  switch (onFailure) {
    case "local": {
      // Isolates count in windows under every algorithm, although the rest of a bucket's guarantee does not
      // mention them.
      const when = algorithm === "token-bucket" ? ` in each window of ${formatDuration(window)}` : "";
      const most = capacity({ algorithm, limit, burst });
      return `on_failure = local adds up to ${most}${when} for each isolate that cannot reach the owner`;
    }
    case "open":
      return "on_failure = open: unbounded while the owner cannot be reached";
    case "closed":
      return "on_failure = closed adds nothing, requests get 503 while the owner cannot be reached";
    default:
      return unreachable(onFailure);
  }
}

/** The guarantee in one sentence. */
export function explainBound(rule: Guaranteed): string {
  const shadow = rule.mode === "shadow" ? "mode = shadow: it denies nothing; enforced, it would be: " : "";
  return `${shadow}${[...mostParts(rule), ...leasePart(rule), ...blockPart(rule), failurePart(rule)].join("; ")}.`;
}

/**
 * Proposes a limit for a rule from live traffic, with the same calculation and wording as the replay. Pure.
 *
 * Hubs know less than a log does: only the peak demand of a sample of clients, without paths, responses or
 * user agents. The request rate is therefore the only reason to suspect a client here, and the limit is
 * always proposed as a trial.
 */
import { formatProposalStats, formatRate, proposeLimit } from "../../../shared/proposals/limit.ts";
import type { DemandSummary, LiveRule } from "../../../shared/protocol/dashboard-stream.ts";
import { durationMs, formatDuration } from "../../../shared/time.ts";
import { getForecast } from "./demand.ts";
import { formatCount } from "./format.ts";
import type { LimitedOverview } from "./limited-overview.ts";

/** A client is suspected of being automated if it sent this many times as much as any slower client. */
const OUTLIER_FACTOR = 10;
/** If more than this fraction of the clients are outliers, they are treated as a second kind of customer. */
const SUSPECTS_FRACTION_MAX = 0.2;
/**
 * A person can send this many requests manually, so such a client is never suspected, however little the
 * others send.
 */
const HUMAN_DEMAND = 30;

/** Returns the demand per window of each of the rule's limited clients that is probably a customer. */
export const getCustomerDemands = (
  { lines }: Pick<LimitedOverview, "lines">,
  rule: string,
  now: number,
): readonly number[] =>
  lines.flatMap((line) =>
    line.kind === "client" && line.why === "regular" && line.row.rule === rule
      ? (getForecast(line.row, now)?.demand ?? [])
      : [],
  );

/**
 * Returns an explanation (`words`) and a configuration line for the rule. Both are empty while no client has
 * been sampled, and for a rule with plans, which has several limits.
 */
export function buildProposal(
  rule: LiveRule,
  { peaks, clients, share: sampleRate }: DemandSummary,
  customers: readonly number[],
): { readonly words: string; readonly line: string } {
  if (rule.plan !== undefined || clients + customers.length === 0) return { words: "", line: "" };
  const { name, windowMs, mode, calendar } = rule;
  const outlierCount =
    1 +
    peaks.findLastIndex(
      (peak, index) =>
        index + 1 <= SUSPECTS_FRACTION_MAX * clients &&
        peak > HUMAN_DEMAND &&
        peak >= OUTLIER_FACTOR * (peaks[index + 1] ?? peak),
    );
  const legitimatePeak = Math.max(peaks[outlierCount] ?? 0, ...customers);
  const limit = proposeLimit(name, legitimatePeak);
  const suspects = peaks.slice(0, outlierCount).filter((peak) => peak > limit);
  const sample = `${formatCount(clients)} ${clients === 1 ? "client" : "clients"}, one in ${formatCount(1 / sampleRate)}`;
  const isUnchanged = limit === rule.limit;
  const sentences = [
    `Proposed: ${formatRate(limit, windowMs)}${isUnchanged ? ", as now" : ""} (${formatProposalStats({ windowMs, honest: legitimatePeak, suspects })}).`,
    suspects.length > 0 &&
      `Their pace is ${OUTLIER_FACTOR} times that of the rest, as an office's behind one address can be.`,
    `Hubs know the demand of only ${sample}, and cannot tell whether others need more. A replay of a log can.`,
    !isUnchanged &&
      (mode === "shadow" ? 'Try it with mode = "shadow":' : "Try it beside the limit in force:"),
  ];
  const window = calendar?.unit ?? formatDuration(durationMs(windowMs));
  // Shadow mode would switch off a rule that is being enforced.
  const trial =
    mode === "shadow" ? `limit = ${limit}` : `candidate = { limit = ${limit}, window = "${window}" }`;
  return { words: sentences.filter(Boolean).join(" "), line: isUnchanged ? "" : trial };
}

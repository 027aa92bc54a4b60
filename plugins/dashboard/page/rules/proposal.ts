/**
 * Proposes a limit for a rule from live traffic. As in the replay, the limit follows from the distribution of
 * clients, and one client never sets it. Pure.
 *
 * Hubs know less than a log does: only the peak demand of the audited clients, without paths, responses or
 * user agents. No client is therefore called a suspect here, and the limit is always proposed as a trial.
 */
import {
  APP_PEAK,
  type DerivedLimit,
  deriveLimit,
  raiseForSmallPopulation,
  roundLimit,
  USUAL_HEADROOM,
} from "../../../../shared/proposals/distribution.ts";
import { formatRate } from "../../../../shared/proposals/format.ts";
import { durationMs, formatDuration } from "../../../../shared/time.ts";
import type { DemandSummary } from "../../../accuracy/logic/messages.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import { getForecast } from "../clients/demand.ts";
import type { LimitedOverview } from "../clients/limited-overview.ts";
import { formatCount } from "../format.ts";

/** The lowest limits of the replay's rules, by rule name. */
const MIN_LIMITS: ReadonlyMap<string, number> = new Map(
  Object.entries({ forms: 30, "not-found": 20, pages: 30, api: 100, files: 500 }),
);
const DEFAULT_MIN_LIMIT = 10;
/** A sliding window counts a request for slightly longer than its length. */
const OUTLIER_HEADROOM = 1.1;

function proposeLimit(name: string, { peaks, clients }: DemandSummary): DerivedLimit {
  // The smallest peaks may be missing. They count as the smallest known one, so that the limit is not too low.
  const getPeak = (rank: number): number => peaks[Math.min(rank, peaks.length - 1)] ?? 0;
  const buckets = Array.from({ length: clients }, (_, rank) => ({ peak: getPeak(rank), clients: 1 }));
  // A rule may have any window and any cost, so the median client gives the scale.
  const median = clients > 1 ? getPeak(Math.floor(clients / 2)) : 0;
  const min = Math.max(MIN_LIMITS.get(name) ?? DEFAULT_MIN_LIMIT, median);
  return raiseForSmallPopulation(
    deriveLimit(buckets, clients, { min, headroom: USUAL_HEADROOM }),
    clients,
    min,
    name === "pages" || name === "forms" ? APP_PEAK : 0,
  );
}

const formatClients = (count: number, kind: string): string =>
  `${formatCount(count)} ${kind} ${count === 1 ? "client" : "clients"}`;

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
 * been audited, and for a rule with plans, which has several limits.
 */
export function buildProposal(
  rule: LiveRule,
  demand: DemandSummary,
  customers: readonly number[],
): { readonly words: string; readonly line: string } {
  const { peaks, clients, share: fraction } = demand;
  if (rule.plan !== undefined || clients === 0) {
    return { words: "", line: "" };
  }
  const { name, windowMs, mode, calendar } = rule;
  const { limit, basis } = proposeLimit(name, demand);
  const describeOutliers = (demands: readonly number[], kind: string): string | false => {
    const over = demands.filter((peak) => peak > limit);
    const max = Math.max(...over);
    return (
      over.length > 0 &&
      `It would reject ${formatClients(over.length, kind)}, at up to ${formatRate(Math.round(max), windowMs)}. ` +
        `A limit of ${formatCount(roundLimit(OUTLIER_HEADROOM * max))} would allow that rate.`
    );
  };
  const isUnchanged = limit === rule.limit;
  const sentences = [
    `Proposed: ${formatRate(limit, windowMs)}${isUnchanged ? ", the current limit" : ""}.`,
    basis !== undefined &&
      basis.clients <= peaks.length &&
      `${formatCount(basis.clients)} of ${formatClients(clients, "audited")} sent ${formatRate(basis.peak, windowMs)} or more.`,
    describeOutliers(peaks, "audited"),
    describeOutliers(customers, "regular"),
    `This is based on only ${formatClients(clients, "audited")} (1 in ${formatCount(1 / fraction)}). Replay an access log to include all clients.`,
    !isUnchanged &&
      (mode === "shadow" ? 'Try it with mode = "shadow":' : "Try it alongside the current limit:"),
  ];
  const window = calendar?.unit ?? formatDuration(durationMs(windowMs));
  // Shadow mode would switch off a rule that is being enforced.
  const trial =
    mode === "shadow" ? `limit = ${limit}` : `candidate = { limit = ${limit}, window = "${window}" }`;
  return { words: sentences.filter(Boolean).join(" "), line: isUnchanged ? "" : trial };
}

/**
 * Proposes a limit for a rule from live traffic, by the replay's arithmetic and in its words. Pure.
 *
 * Hubs know less than a log: the highest demand of a sample of clients, without paths, answers or agents. So pace is the only
 * reason for suspicion here, and the limit is always proposed for a trial.
 */
import { figuresText, limitFor, paceText } from "../../shared/proposals/limit.ts";
import type { DemandTold, LiveRule } from "../../shared/telemetry/live.ts";
import { durationMs, formatDuration } from "../../shared/time.ts";
import type { Crowd } from "./crowd.ts";
import { outlookOf } from "./demand.ts";
import { count } from "./format.ts";

/** A client is no person if it sent so many times what all slower clients did. */
const GAP = 10;
/** A larger share of such clients is a second kind of customer. */
const SUSPECTS_SHARE_MAX = 0.2;
/** People send so many by hand, however little the others do. */
const BY_HAND = 30;

/** The demand in one window of the rule's limited clients that are probably customers. */
export const customersOf = ({ lines }: Pick<Crowd, "lines">, rule: string, now: number): readonly number[] =>
  lines.flatMap((line) =>
    line.kind === "client" && line.why === "regular" && line.row.rule === rule
      ? (outlookOf(line.row, now)?.asks ?? [])
      : [],
  );

/** Sentences, and a line for the rule. Empty while nobody was counted, and for a rule with plans, which has several limits. */
export function proposalOf(
  rule: LiveRule,
  { peaks, clients, share }: DemandTold,
  customers: readonly number[],
): { readonly words: string; readonly line: string } {
  if (rule.plan !== undefined || clients + customers.length === 0) return { words: "", line: "" };
  const { name, windowMs, mode, calendar } = rule;
  const standOut =
    1 +
    peaks.findLastIndex(
      (peak, at) =>
        at + 1 <= SUSPECTS_SHARE_MAX * clients && peak > BY_HAND && peak >= GAP * (peaks[at + 1] ?? peak),
    );
  const honest = Math.max(peaks[standOut] ?? 0, ...customers);
  const limit = limitFor(name, honest);
  const suspects = peaks.slice(0, standOut).filter((peak) => peak > limit);
  const sample = `${count(clients)} ${clients === 1 ? "client" : "clients"}, one in ${count(1 / share)}`;
  const isOwn = limit === rule.limit;
  const words = [
    `Proposed: ${paceText(limit, windowMs)}${isOwn ? ", as now" : ""} (${figuresText({ windowMs, honest, suspects })}).`,
    suspects.length > 0 &&
      `Their pace is ${GAP} times that of the rest, as an office's behind one address can be.`,
    `Hubs know the demand of only ${sample}, and cannot tell whether others need more. A replay of a log can.`,
    !isOwn && (mode === "shadow" ? 'Try it with mode = "shadow":' : "Try it beside the limit in force:"),
  ];
  const window = calendar?.unit ?? formatDuration(durationMs(windowMs));
  // Shadow mode would switch off a rule that is in force.
  const trial =
    mode === "shadow" ? `limit = ${limit}` : `candidate = { limit = ${limit}, window = "${window}" }`;
  return { words: words.filter(Boolean).join(" "), line: isOwn ? "" : trial };
}

/** Describes what has happened to a client. Pure. */
import { isForever } from "../../../../shared/forever.ts";
import { formatKey } from "../../../../shared/keys/display.ts";
import type { ManualChangeView } from "../../../../shared/protocol/manual-change.ts";
import { WHOLE_SITE } from "../../../../shared/rules/lists/site-bans.ts";
import type { TimelineEvent } from "../../../metrics/logic/messages.ts";
import { isUnlimited } from "../admin.ts";
import { describeRules } from "../bans/action-notice.ts";
import { isSiteKeyOf } from "../bans/site-ban.ts";
import { formatApproxDuration, formatCount, formatTimeLeft, pluralize } from "../format.ts";
import { formatAuthor, formatList, formatTimeOfDay, formatTimes } from "../phrases.ts";
import type { State } from "../stream/state.ts";
import { listDenialPeriods, listManualChanges } from "./denial-history.ts";
import type { SelectedClient } from "./selected-client.ts";

const POPS_NAMED_MAX = 6;

export interface TimelineLine {
  readonly id: string;
  readonly at: number;
  readonly kind: "blocked" | "banned" | "released";
  readonly when: string;
  readonly text: string;
}

/** Returns one line for each of the client's denial periods and manual changes under all rules, newest first. */
export function buildTimeline(state: State, client: SelectedClient, now: number): readonly TimelineLine[] {
  const earlier = state.client?.hash === client.hash ? (state.client.earlierHashes ?? []) : [];
  const hashes = new Set([client.hash, ...earlier, ...(client.others ?? []).map(([, hash]) => hash)]);
  const rules = new Map(state.deployed.map((rule) => [rule.name, rule]));
  const periods = listDenialPeriods(state, hashes);
  const isOwnSiteKey = (key: string): boolean =>
    isSiteKeyOf(client, key) || periods.some(({ siteKeys }) => siteKeys?.includes(key));
  const rejections = periods.map(({ id, rule, since, last, denied, pops }): TimelineLine => {
    const [from, to] = [formatTimeOfDay(since, now), formatTimeOfDay(last, now)];
    const where = formatList(
      pops.map(([pop]) => pop),
      POPS_NAMED_MAX,
    );
    return {
      id,
      at: since,
      kind: "blocked",
      when: from === to ? from : `${from} to ${to}`,
      text: `Rejected by ${rule} ${formatTimes(denied)} at ${where}`,
    };
  });
  const changes = [...listManualChanges(state), ...state.everywhere.listTopUps()]
    .filter(
      ({ hash, rule, key, others = [] }) =>
        hashes.has(hash) ||
        (rule === WHOLE_SITE && isOwnSiteKey(key)) ||
        others.some(([, other]) => hashes.has(other)),
    )
    .map(
      (change): TimelineLine => ({
        id: `${change.at} ${change.what} ${change.rule}`,
        at: change.at,
        kind: change.what === "block" ? "banned" : "released",
        when: formatTimeOfDay(change.at, now),
        text: describeChange(change, isUnlimited(change.limit, rules.get(change.rule))),
      }),
    );
  return [...rejections, ...changes].sort((a, b) => b.at - a.at);
}

function describeChange(
  { what, who, by, rule, seconds, forever, limit, amount = 0, carryOver }: ManualChangeView,
  hasNoLimit: boolean,
): string {
  const author = who === undefined ? formatAuthor({ by }) : `${formatKey(who)} (${formatAuthor({ by })})`;
  const duration = forever
    ? " permanently"
    : seconds === undefined
      ? ""
      : ` for ${formatApproxDuration(1_000 * seconds)}`;
  const override = hasNoLimit ? "Exempted from the limit" : `Limit set to ${formatCount(limit ?? 0)}`;
  const credits = `${pluralize(Math.abs(amount), "credit")} ${amount < 0 ? "taken back" : "added"}`;
  const descriptions: Readonly<Record<string, string>> = {
    unban: "Ban lifted",
    unblock: "Ban lifted and counter reset",
    "top-up": carryOver ? credits : `Topped up by ${formatCount(amount)}`,
    reset: "Counter reset",
    block: `Banned${duration}`,
    override: limit == null ? "Override removed" : `${override}${duration}`,
  };
  return `${descriptions[what] ?? what} ${describeRules([rule])} by ${author}`;
}

export function describeEvent({ what, pop, epoch, until, at }: TimelineEvent): string {
  switch (what) {
    case "seen":
      return `First seen${pop === null ? "" : ` at ${pop}`}`;
    case "claimed":
      return `Claimed${pop === null ? "" : ` by ${pop}`}`;
    case "found":
      return `Claimed by a hub that saw it at many isolates${pop === null ? "" : `, last at ${pop}`}`;
    case "moved":
      return `The owner restarted and continued counting (epoch ${epoch})`;
    case "blocked":
      return `Blocked at all POPs${until === null || isForever(until) ? "" : ` for ${formatTimeLeft(until, at)}`}`;
    case "released":
      return "Unblocked";
    default:
      return what satisfies never;
  }
}

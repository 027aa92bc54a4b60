/** Describes a client's current state in one sentence. Pure. */

import { isForever } from "../../../../shared/forever.ts";
import type { LiveClient } from "../../../../shared/protocol/dashboard-stream.ts";
import { AnnouncedBans } from "../bans/announced-bans.ts";
import { formatCount, formatTimeLeft } from "../format.ts";
import { formatAuthor, formatCurrentWindow, formatTimeOfDay, formatTimes } from "../phrases.ts";
import type { State } from "../stream/state.ts";
import type { LimitedRow } from "./denial-history.ts";
import type { SelectedClient } from "./selected-client.ts";

/** Up to this time, `in 40 s` is easier to read than a time of day. */
const SOON_MS = 90_000;

const formatNextTry = (until: number, now: number): string =>
  isForever(until)
    ? "; the ban is permanent"
    : until <= now
      ? ""
      : `; can retry ${until - now < SOON_MS ? `in ${formatTimeLeft(until, now)}` : `at ${formatTimeOfDay(until, now)}`}`;

const matchesClient =
  ({ rule, hash, key }: SelectedClient) =>
  (row: LimitedRow): boolean =>
    row.rule === rule && (row.hash === hash || (hash === null && row.key === key));

/**
 * Returns, for example, `rejected by login 247 times since 23:52; can retry at 23:58` or
 * `allowed, 12 of 300 this minute`. The word "allowed" is used only if at least one request was allowed.
 * @param limited the clients that are limited now
 * @param accounts the owners' replies; empty if the owners are unreachable
 * @param siteBanEnd the end of a site-wide ban that the accounts may lack
 */
export function describeClientStatus(
  { rules, claims, everywhere: globalView }: Pick<State, "rules" | "claims" | "everywhere">,
  limited: readonly LimitedRow[],
  client: SelectedClient,
  accounts: LiveClient["accounts"],
  now: number,
  siteBanEnd = 0,
): string {
  const row = limited.find(matchesClient(client));
  const account = accounts.toSorted((a, b) => b.count - a.count || b.epoch - a.epoch)[0];
  const until = Math.max(
    siteBanEnd,
    row?.until ?? 0,
    row?.networkBan?.until ?? 0,
    account?.blockedUntil ?? 0,
    account?.retryAt ?? 0,
  );
  const isBanned =
    Math.max(siteBanEnd, row?.networkBan?.until ?? 0) > now ||
    accounts.some(({ bannedUntil }) => (bannedUntil ?? 0) > now) ||
    (account?.bannedUntil ?? new AnnouncedBans({ rules, claims }, now).getEnd(client) ?? 0) > now;
  const by =
    row?.blocked !== undefined ? `, banned by ${formatAuthor(row.blocked)}` : isBanned ? ", now banned" : "";
  if (row?.blocked !== undefined && row.denied === 0) {
    return `banned by ${formatAuthor(row.blocked)} since ${formatTimeOfDay(row.since, now)}${formatNextTry(until, now)}`;
  }
  if (row !== undefined) {
    return `rejected by ${client.rule} ${formatTimes(row.denied)} since ${formatTimeOfDay(row.since, now)}${by}${formatNextTry(until, now)}`;
  }
  const isLimited = client.hash !== null && globalView.isLimited(client.hash, now);
  if (account === undefined && isLimited) {
    return `limited by ${client.rule}`;
  }
  if (account === undefined) {
    return "not rejected recently; its counter is unreachable";
  }
  const rule = Array.from(rules.values()).find(({ name }) => name === client.rule);
  const used =
    `${formatCount(account.count)} of ${formatCount(account.limit)} ${rule === undefined ? "" : formatCurrentWindow(rule)}`.trim();
  if (isBanned) {
    return `banned under ${client.rule}, ${used}${formatNextTry(until, now)}`;
  }
  if (until > now || isLimited) {
    return `limited by ${client.rule}, ${used}${formatNextTry(until, now)}`;
  }
  return `${account.count > 0 ? "allowed" : "not limited"}, ${used}`;
}

/** Describes a client's current state in one sentence. Pure. */

import { formatKey } from "../../../shared/keys/display.ts";
import type { LiveClient } from "../../../shared/protocol/dashboard-stream.ts";
import type { LimitedRow } from "./denial-history.ts";
import { formatCount, formatTimeLeft } from "./format.ts";
import { formatCurrentWindow, formatTimeOfDay, formatTimes } from "./phrases.ts";
import type { SelectedClient } from "./selected-client.ts";
import type { State } from "./state.ts";

/** Up to this time, `in 40 s` is easier to read than a time of day. */
const SOON_MS = 90_000;

export const formatNextTry = (until: number, now: number): string =>
  until <= now
    ? ""
    : `; next try ${until - now < SOON_MS ? `in ${formatTimeLeft(until, now)}` : `at ${formatTimeOfDay(until, now)}`}`;

const matchesClient =
  ({ rule, hash, key }: SelectedClient) =>
  (row: LimitedRow): boolean =>
    row.rule === rule && (row.hash === hash || (hash === null && row.key === key));

/**
 * Returns, for example, `denied by login since 23:52, 247 times; next try at 23:58` or
 * `admitted, 12 of 300 this minute`. The word "admitted" is used only if at least one request was allowed.
 * @param limited the clients that are limited now
 * @param accounts the owners' replies; empty if the owners are unreachable
 */
export function describeClientStatus(
  { rules, everywhere: globalView }: Pick<State, "rules" | "everywhere">,
  limited: readonly LimitedRow[],
  client: SelectedClient,
  accounts: LiveClient["accounts"],
  now: number,
): string {
  const row = limited.find(matchesClient(client));
  const account = accounts.toSorted((a, b) => b.count - a.count || b.epoch - a.epoch)[0];
  const until = Math.max(row?.until ?? 0, account?.blockedUntil ?? 0, account?.retryAt ?? 0);
  const by = row?.blocked === undefined ? "" : `, blocked by ${formatKey(row.blocked.who ?? row.blocked.by)}`;
  if (row !== undefined)
    return `denied by ${client.rule} since ${formatTimeOfDay(row.since, now)}, ${formatTimes(row.denied)}${by}${formatNextTry(until, now)}`;
  const isLimited = client.hash !== null && globalView.isLimited(client.hash, now);
  if (account === undefined && isLimited) return `limited by ${client.rule}`;
  if (account === undefined) return "not denied lately; who counts it is out of reach";
  const rule = Array.from(rules.values()).find(({ name }) => name === client.rule);
  const used =
    `${formatCount(account.count)} of ${formatCount(account.limit)} ${rule === undefined ? "" : formatCurrentWindow(rule)}`.trim();
  if (until > now || isLimited) return `limited by ${client.rule}, ${used}${formatNextTry(until, now)}`;
  return `${account.count > 0 ? "admitted" : "not limited"}, ${used}`;
}

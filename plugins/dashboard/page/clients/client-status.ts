/** Describes a client's current state in one sentence. Pure. */

import { withUnit } from "../../../../shared/calendar.ts";
import { isForever } from "../../../../shared/forever.ts";
import { isUnlimited } from "../admin.ts";
import { formatCount, formatTimeLeft } from "../format.ts";
import type { Model } from "../model.ts";
import { formatAuthor, formatCurrentWindow, formatTimeOfDay, formatTimes, formatUntil } from "../phrases.ts";
import type { ClientView } from "./client-views.ts";
import type { SelectedClient } from "./selected-client.ts";

/** Up to this time, `in 40 s` is easier to read than a time of day. */
const SOON_MS = 90_000;

const formatNextTry = ({ state, until = 0 }: ClientView, now: number): string =>
  isForever(until)
    ? `; ${state === "banned" ? "the ban is permanent" : "waiting does not help"}`
    : until <= now
      ? ""
      : `; can retry ${until - now < SOON_MS ? `in ${formatTimeLeft(until, now)}` : `at ${formatTimeOfDay(until, now)}`}`;

/** `, 12 of 300 this minute`. Empty if the usage is unknown. */
function formatUsage({ rules }: Model, client: SelectedClient, { used, limit, unit }: ClientView): string {
  const rule = rules.get(client.rule);
  if (used === undefined || limit === undefined || rule === undefined) {
    return "";
  }
  const period = formatCurrentWindow(withUnit(rule, unit));
  return isUnlimited(limit, rule)
    ? `, ${formatCount(used)} used ${period}, with no limit`
    : `, ${formatCount(used)} of ${formatCount(limit)} ${period}`;
}

/** `banned under api permanently, and on the whole site until 23:52`. */
function describeSeveralBans({ now }: Model, { rule }: SelectedClient, { bans }: ClientView): string {
  const parts = bans.map(({ scope, key, until }) => {
    const places = { client: `under ${rule}`, network: `with its network ${key}`, site: "on the whole site" };
    return `${places[scope]} ${formatUntil(until, now)}`;
  });
  return `banned ${[...new Set(parts)].join(", and ")}`;
}

function describeBan(model: Model, client: SelectedClient, view: ClientView): string {
  const { rejected } = model.getReports(client);
  const own = view.bans.find(({ scope }) => scope === "client");
  const network = view.bans.find(({ scope }) => scope === "network");
  if (view.bans.some(({ scope }) => scope === "site")) {
    return "banned on the whole site";
  }
  if (own === undefined) {
    return `banned under ${client.rule} with its network ${network?.key}`;
  }

  const change = own.by === undefined ? rejected?.blocked : { ...own, by: own.by };
  if (rejected !== undefined && rejected.denied > 0) {
    return `${describeRejections(model, client)}, ${change ? `banned by ${formatAuthor(change)}` : "now banned"}`;
  }
  return change?.at === undefined
    ? `banned under ${client.rule}${formatUsage(model, client, view)}`
    : `banned by ${formatAuthor(change)} since ${formatTimeOfDay(change.at, model.now)}`;
}

function describeRejections({ getReports, now }: Model, client: SelectedClient): string {
  const { denied = 0, since = now } = getReports(client).rejected ?? {};
  return `rejected by ${client.rule} ${formatTimes(denied)} since ${formatTimeOfDay(since, now)}`;
}

/**
 * Returns, for example, `rejected by login 247 times since 23:52; can retry at 23:58` or
 * `allowed, 12 of 300 this minute`. The word "allowed" is used only if at least one request was allowed.
 */
export function describeClientStatus(model: Model, client: SelectedClient): string {
  const view = model.getView(client);
  const usage = formatUsage(model, client, view);
  const nextTry = formatNextTry(view, model.now);

  switch (view.state) {
    case "banned":
      return view.bans.length > 1
        ? describeSeveralBans(model, client, view)
        : describeBan(model, client, view) + nextTry;
    case "over":
      return describeRejections(model, client) + nextTry;
    case "at-limit":
      return `limited by ${client.rule}${usage}${nextTry}`;
    case "denied":
      return `rejected, because it is on the deny list of ${client.rule}`;
    case "exempt":
      return "not limited, because it is on an allow list";
    case "not-enforced":
      return `not rejected, because ${client.rule} is not enforced${usage}`;
    case "near":
    case "allowed":
      if (!view.isKnown && usage === "") {
        return "not rejected recently";
      }
      return `${view.used ? "allowed" : "not limited"}${usage}`;
  }
}

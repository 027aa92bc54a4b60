/** Names the two collectors of a rule. They are on different continents, so that one is always reachable. */
import { type ClientCalendar, getCalendarWindow } from "../../../shared/calendar.ts";
import type { Region } from "../../../shared/places/region.ts";
import type { EpochMs } from "../../../shared/time.ts";
import { HOUR_MS } from "./parts.ts";

export const COLLECTORS = ["a", "b"] as const;
export type CollectorId = (typeof COLLECTORS)[number];

export const COLLECTOR_REGIONS: Readonly<Record<CollectorId, Region>> = { a: "weur", b: "enam" };

const PREFIX = "usage";

export const getCollectorName = (rule: string, id: CollectorId): string => `${PREFIX}:${id}:${rule}`;

/** Returns the other collector of the pair, or `undefined` if `name` is not a collector's name. */
export function getPeerCollector(
  name: string,
): { readonly name: string; readonly id: CollectorId; readonly log: string } | undefined {
  const [, id, rule] = /^usage:([ab]):(.+)$/s.exec(name) ?? [];
  if (id === undefined || rule === undefined) {
    return undefined;
  }
  const other = id === "a" ? "b" : "a";
  return { name: getCollectorName(rule, other), id: other, log: rule };
}

/**
 * Usage is stored by the hour, but a client's period can start within an hour, for example at 09:30. The
 * usage from 09:30 to 10:00 is then also sent to a second pair of collectors, under this name. No rule's name
 * contains a slash.
 */
export const getPeriodStartLog = (rule: string): string => `${rule}/period-start`;

/**
 * True if a client's period has started within the current hour, so that its usage also belongs in `getPeriodStartLog`.
 */
export const isPeriodStartHour = (calendar: ClientCalendar | undefined, now: EpochMs): boolean =>
  calendar !== undefined && getCalendarWindow(calendar, now).start > now - (now % HOUR_MS);

/** What Cloudflare bills for Durable Objects, counted for each kind of object. */
import {
  estimateBill,
  FREE_PLAN,
  OBJECT_GIGABYTES,
  SOCKET_MESSAGES_PER_REQUEST,
} from "../../cli/cost/prices.ts";
import { REGIONS } from "../../shared/places/region.ts";

export const ROLES = ["owner", "hub", "collector", "auditor"] as const;
export type Role = (typeof ROLES)[number];

export function getRole(objectName: string): Role {
  if (REGIONS.some((region) => region === objectName)) {
    return "hub";
  }
  if (objectName.startsWith("usage:")) {
    return "collector";
  }
  return objectName.startsWith("accuracy:") ? "auditor" : "owner";
}

const QUANTITIES = [
  "calls",
  "connections",
  "messages",
  "alarmsSet",
  "alarmsFired",
  "rowsWritten",
  "rowsRead",
  "awakeMs",
] as const;

/** `connections` and `messages` are those of WebSockets. `rowsWritten` includes `alarmsSet`. */
export type Counts = Record<(typeof QUANTITIES)[number], number>;

export type Meter = Record<Role, Counts & { readonly callsByMethod: Record<string, number> }>;

export const sumCounts = (all: readonly Counts[]): Counts =>
  Object.fromEntries(
    QUANTITIES.map((name) => [name, all.reduce((sum, counts) => sum + counts[name], 0)]),
  ) as Counts;

export const createMeter = (): Meter =>
  Object.fromEntries(ROLES.map((role) => [role, { ...sumCounts([]), callsByMethod: {} }])) as Meter;

const countRequests = ({ calls, connections, alarmsFired }: Counts): number =>
  calls + connections + alarmsFired;

/** Returns the share of each daily allowance of the Free plan that these counts use, by the allowance's name. */
export const getFreePlanShares = (counts: Counts): Readonly<Record<string, number>> => ({
  requests:
    (countRequests(counts) + counts.messages / SOCKET_MESSAGES_PER_REQUEST) / FREE_PLAN.objectRequests,
  "written rows": counts.rowsWritten / FREE_PLAN.rowsWritten,
  "rows read": counts.rowsRead / FREE_PLAN.rowsRead,
  duration: ((counts.awakeMs / 1_000) * OBJECT_GIGABYTES) / FREE_PLAN.gigabyteSeconds,
});

/** The price in US dollars per million requests. */
export const getUsdPerMillion = (counts: Counts, requests: number): number =>
  estimateBill({
    requests,
    objectRequests: countRequests(counts),
    socketMessages: counts.messages,
    rowsWritten: counts.rowsWritten,
    rowsRead: counts.rowsRead,
    objectSeconds: counts.awakeMs / 1_000,
  }).perMillion;

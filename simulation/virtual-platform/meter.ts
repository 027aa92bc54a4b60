/** What Cloudflare bills for Durable Objects, counted for each kind of object. */
import { estimateBill } from "../../cli/cost/prices.ts";
import { REGIONS } from "../../shared/places/region.ts";

export const ROLES = ["owner", "hub", "collector", "auditor"] as const;
export type Role = (typeof ROLES)[number];

export function getRole(objectName: string): Role {
  if (REGIONS.some((region) => region === objectName)) return "hub";
  if (objectName.startsWith("usage:")) return "collector";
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

/** The price in US dollars per million requests. */
export const getUsdPerMillion = (counts: Counts, requests: number): number =>
  estimateBill({
    requests,
    objectRequests: counts.calls + counts.connections + counts.alarmsFired,
    socketMessages: counts.messages,
    rowsWritten: counts.rowsWritten,
    rowsRead: counts.rowsRead,
    objectSeconds: counts.awakeMs / 1_000,
  }).perMillion;

/** Names the two collectors of a rule. They are on different continents, so that one is always reachable. */
import type { Region } from "../../../shared/places/region.ts";

export const COLLECTORS = ["a", "b"] as const;
export type CollectorId = (typeof COLLECTORS)[number];

export const COLLECTOR_REGIONS: Readonly<Record<CollectorId, Region>> = { a: "weur", b: "enam" };

const PREFIX = "usage";

export const getCollectorName = (rule: string, id: CollectorId): string => `${PREFIX}:${id}:${rule}`;

/** Returns the other collector of the pair, or `undefined` if `name` is not a collector's name. */
export function getPeerCollector(
  name: string,
): { readonly name: string; readonly id: CollectorId } | undefined {
  const [, id, rule] = /^usage:([ab]):(.+)$/s.exec(name) ?? [];
  if (id === undefined || rule === undefined) return undefined;
  const other = id === "a" ? "b" : "a";
  return { name: getCollectorName(rule, other), id: other };
}

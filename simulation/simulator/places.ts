/** The places of a simulated network: the locations of its POPs, and which of them host Durable Objects. */

import { fail } from "../../cli/terminal/run.ts";
import { CITIES } from "../../shared/places/cities.ts";
import { estimateRoundTripMs } from "../../shared/places/distance.ts";
import { getRegion } from "../../shared/places/region.ts";
import { HOSTING_CODES } from "./place-data.ts";
import type { WorldPlace } from "./world.ts";

export interface Place extends WorldPlace {
  /** True if Durable Objects can run here, which holds for about 10 % of the real data centers. */
  readonly hostsObjects: boolean;
}

/**
 * Sets `hostsObjects` for the codes in `place-data.ts`. If the list has none of them, its first place hosts all owners.
 */
export function withHosts(places: readonly WorldPlace[]): readonly Place[] {
  const none = !places.some(({ code }) => HOSTING_CODES.has(code));
  return places.map((place, index) => ({
    ...place,
    hostsObjects: HOSTING_CODES.has(place.code) || (none && index === 0),
  }));
}

/**
 * Returns the built-in cities, in the order of their list. They are large cities, so more than 10 % of them host
 * Durable Objects.
 * @param count how many to choose with `choosePops`. The default is all.
 */
export function builtInPlaces(count?: number): readonly Place[] {
  const places = withHosts(
    Array.from(CITIES.values(), ({ code, latitude, longitude, continent }) => ({
      code,
      latitude,
      longitude,
      region: getRegion(continent, longitude),
    })),
  );
  return count === undefined ? places : choosePops(places, count);
}

/**
 * Chooses `count` places deterministically, and keeps their order. Places that host Durable Objects keep their share of
 * the list, and at least one is chosen. If the list is too short, the command ends with a one-line error.
 */
export function choosePops(places: readonly Place[], count: number): readonly Place[] {
  if (!Number.isInteger(count) || count < 1 || count > places.length) {
    fail(
      `--pops ${count}: expected a whole number from 1 to ${places.length}, the number of places in the list`,
    );
  }
  const hosting = places.filter(({ hostsObjects }) => hostsObjects);
  const others = places.filter(({ hostsObjects }) => !hostsObjects);
  const share = Math.round((count * hosting.length) / places.length);
  const hosts = Math.min(hosting.length, Math.max(1, share));
  const chosen = new Set([...everyNth(hosting, hosts), ...everyNth(others, count - hosts)]);
  return places.filter((place) => chosen.has(place));
}

/** Picks items at even intervals, starting with the first. */
const everyNth = <T>(items: readonly T[], count: number): readonly T[] =>
  items.filter((_, index) => (index * count) % items.length < count);

/**
 * Returns for each place the index of the place that hosts a Durable Object which is first called from there. That is
 * the nearest host, or the earlier one in a tie.
 */
export function ownerPlaces(places: readonly Place[]): readonly number[] {
  const hosts = [...places.entries()].filter(([, { hostsObjects }]) => hostsObjects);
  const [[first] = [0]] = hosts;
  return places.map((place) => {
    let [nearest, nearestMs] = [first, Number.POSITIVE_INFINITY];
    for (const [index, host] of hosts) {
      const ms = estimateRoundTripMs(place, host);
      if (ms < nearestMs) {
        [nearest, nearestMs] = [index, ms];
      }
    }
    return nearest;
  });
}

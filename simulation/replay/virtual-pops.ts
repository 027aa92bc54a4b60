/** The simulated POPs, and the locations of their owners. */

import { fail } from "../../cli/terminal/run.ts";
import { getRegion } from "../../shared/places/region.ts";
import { builtInPlaces, ownerPlaces, type Place, withHosts } from "../simulator/places.ts";
import { DEFAULT_POPS, resolvePops } from "../tools/pops.ts";

export interface VirtualPops {
  /** The codes as the user gave them. */
  readonly names: readonly string[];
  /** The POPs in the order of `names`, followed by the other cities that host Durable Objects. */
  readonly places: readonly Place[];
  /** Returns the location of an owner that is first called from `place`. Both are indexes of `places`. */
  readonly hostFor: (place: number) => number;
}

/**
 * Returns the POPs with these codes, or that many built-in cities for a single number. An owner runs in the nearest
 * city that hosts Durable Objects, even if it is not one of the POPs. Exits with an error if a code is unknown.
 */
export function resolveVirtualPops(wanted: readonly string[] = DEFAULT_POPS): VirtualPops {
  const [only = ""] = wanted;
  const pops =
    wanted.length === 1 && /^\d+$/.test(only)
      ? nameByCode(builtInPlaces(Number(only)))
      : resolveCodes(wanted);
  const known = new Set(pops.map(({ place }) => place.code));
  const elsewhere = builtInPlaces().filter(({ code, hostsObjects }) => hostsObjects && !known.has(code));
  const places = withHosts([...pops.map(({ place }) => place), ...elsewhere]);
  const hosts = ownerPlaces(places);
  return {
    names: pops.map(({ name }) => name),
    places,
    hostFor: (place) => hosts[place] ?? place,
  };
}

export function checkSpread(spread: number, { names }: VirtualPops): void {
  if (spread > names.length) {
    fail(`--spread ${spread}: there are only ${names.length} POPs (${names.join(" ")})`);
  }
}

interface NamedPlace {
  readonly name: string;
  readonly place: Omit<Place, "hostsObjects">;
}

const nameByCode = (places: readonly Place[]): readonly NamedPlace[] =>
  places.map((place) => ({ name: place.code, place }));

const resolveCodes = (codes: readonly string[]): readonly NamedPlace[] =>
  resolvePops(codes).map(({ name, city }) => ({
    name,
    place: { ...city, region: getRegion(city.continent, city.longitude) },
  }));

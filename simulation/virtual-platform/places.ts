/** Where isolates and Durable Objects run, and how long a message between them takes. */

export interface Place {
  readonly latitude: number;
  readonly longitude: number;
}

export interface Pop extends Place {
  readonly colo: string;
  readonly continent: string;
}

/** Isolates are assigned to these POPs in turn. */
export const POPS: readonly Pop[] = [
  { colo: "LHR", continent: "EU", latitude: 51.5, longitude: -0.5 },
  { colo: "CDG", continent: "EU", latitude: 49, longitude: 2.5 },
  { colo: "ORD", continent: "NA", latitude: 42, longitude: -87.9 },
  { colo: "NRT", continent: "AS", latitude: 35.8, longitude: 140.4 },
];

const ASIA: Place = { latitude: 22.3, longitude: 114 };

const WESTERN_EUROPE: Place = { latitude: 52.3, longitude: 4.8 };
const EASTERN_EUROPE: Place = { latitude: 52.2, longitude: 21 };
const EASTERN_AMERICA: Place = { latitude: 39, longitude: -77.5 };

/**
 * Cloudflare hosts no objects in South America, Africa or the Middle East. It uses eastern North America for the first,
 * and a nearby place for the others, which is assumed to be in Europe.
 */
const HINTED_PLACES: Readonly<Record<string, Place>> = {
  weur: WESTERN_EUROPE,
  eeur: EASTERN_EUROPE,
  enam: EASTERN_AMERICA,
  wnam: { latitude: 37.4, longitude: -122 },
  sam: EASTERN_AMERICA,
  oc: { latitude: -33.9, longitude: 151 },
  afr: WESTERN_EUROPE,
  me: EASTERN_EUROPE,
};

/** The remaining location hints are all in Asia. */
export const getHintedPlace = (locationHint: string): Place => HINTED_PLACES[locationHint] ?? ASIA;

const EARTH_RADIUS_KM = 6_371;
const toRadians = (degrees: number): number => (degrees * Math.PI) / 180;

/** A round trip takes 5 ms, plus 16 ms per 1,000 km. */
export function getOneWayMs(from: Place, to: Place): number {
  const [a, b] = [toRadians(from.latitude), toRadians(to.latitude)];
  const cosine =
    Math.sin(a) * Math.sin(b) +
    Math.cos(a) * Math.cos(b) * Math.cos(toRadians(from.longitude - to.longitude));
  return (5 + 0.016 * EARTH_RADIUS_KM * Math.acos(Math.min(1, cosine))) / 2;
}

export function findNearest(from: Place, places: readonly Place[]): Place | undefined {
  const delays = places.map((place) => getOneWayMs(from, place));
  return places[delays.indexOf(Math.min(...delays))];
}

/**
 * Estimates round trips from distances: 5 ms plus 0.016 ms for each kilometre of the great circle, fitted to
 * public averages between cities. The median error is 12–13 %. Real round trips between Europe and Asia, and
 * in Latin America, are 1.3–2.5 times longer.
 */
import type { City } from "./cities.ts";

const EARTH_RADIUS_KM = 6371;
const ROUND_TRIP_BASE_MS = 5;
const ROUND_TRIP_MS_PER_KM = 0.016;

type Coordinates = Pick<City, "latitude" | "longitude">;

/** Kilometres along the great circle between two points (haversine formula). */
export function greatCircleKm(a: Coordinates, b: Coordinates): number {
  const toRadians = (degrees: number) => (degrees * Math.PI) / 180;
  const north = Math.sin(toRadians(b.latitude - a.latitude) / 2) ** 2;
  const east = Math.sin(toRadians(b.longitude - a.longitude) / 2) ** 2;
  const chord = north + Math.cos(toRadians(a.latitude)) * Math.cos(toRadians(b.latitude)) * east;
  return 2 * EARTH_RADIUS_KM * Math.asin(Math.min(1, Math.sqrt(chord)));
}

/**
 * Estimates the round-trip time between two locations in ms, multiplied by `factor`. Within a city it is 5 ms
 * × factor.
 */
export const estimateRoundTripMs = (a: Coordinates, b: Coordinates, factor = 1): number =>
  factor * (ROUND_TRIP_BASE_MS + ROUND_TRIP_MS_PER_KM * greatCircleKm(a, b));

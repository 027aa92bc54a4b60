import { findCity } from "../../../shared/places/cities.ts";
import { getRegion } from "../../../shared/places/region.ts";
import type { WorldPlace } from "../../../simulation/simulator/world.ts";

export function getPlace(code: string): WorldPlace {
  const city = findCity(code);
  if (city === undefined) {
    throw new RangeError(`unknown POP ${code}`);
  }
  const { latitude, longitude, continent } = city;
  return { code, latitude, longitude, region: getRegion(continent, longitude) };
}

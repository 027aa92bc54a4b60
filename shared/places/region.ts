/** The regions of hubs, named like the platform's Durable Object location hints. */

export const REGIONS = ["wnam", "enam", "sam", "weur", "eeur", "apac", "oc", "afr", "me"] as const;
export type Region = (typeof REGIONS)[number];

/** Longitudes that divide continents, in degrees east: the Rockies, the Oder, the Zagros. */
const NORTH_AMERICA_SPLIT = -100;
const EUROPE_SPLIT = 14;
const ASIA_SPLIT = 60;

/**
 * The region of a request's data centre.
 * @param continent `AF`, `AN`, `AS`, `EU`, `NA`, `OC` or `SA`; anything else counts as `NA`
 * @param longitude degrees east; if unknown, the more populous part of the continent is assumed
 */
export function getRegion(continent: string | undefined, longitude: number | undefined): Region {
  const isEastOf = (split: number, fallback: boolean): boolean =>
    longitude === undefined || Number.isNaN(longitude) ? fallback : longitude >= split;
  switch (continent) {
    case "EU":
      return isEastOf(EUROPE_SPLIT, false) ? "eeur" : "weur";
    case "AS":
      return isEastOf(ASIA_SPLIT, true) ? "apac" : "me";
    case "AF":
      return "afr";
    case "OC":
      return "oc";
    case "SA":
    case "AN":
      return "sam";
    default:
      return isEastOf(NORTH_AMERICA_SPLIT, true) ? "enam" : "wnam";
  }
}

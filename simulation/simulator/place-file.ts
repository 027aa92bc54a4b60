/**
 * Reads a list of data centers: a JSON object by IATA code, each entry with `city`, `cca2` (the country),
 * `region` (a continent's name) and, if known, `lat` and `lon` in degrees. Other fields are ignored.
 * The shape is that of https://github.com/Netrvin/cloudflare-colo-list.
 */

import { fail, getErrorMessage } from "../../cli/terminal/run.ts";
import { type Continent, findCity, HUB_CITIES } from "../../shared/places/cities.ts";
import { getRegion } from "../../shared/places/region.ts";
import { quote } from "../../shared/quote.ts";
import { UNLISTED_POINTS } from "./place-data.ts";
import { type Place, withHosts } from "./places.ts";

/** The latencies between all pairs of places are cached, so the number of places is limited. */
const PLACES_MAX = 1_000;

const CONTINENTS: Readonly<Record<string, Continent | "AN">> = {
  Africa: "AF",
  Antarctica: "AN",
  Asia: "AS",
  "Asia Pacific": "AS",
  Europe: "EU",
  "Middle East": "AS",
  "North America": "NA",
  Oceania: "OC",
  "South America": "SA",
};

interface Point {
  readonly latitude: number;
  readonly longitude: number;
}

/** One entry of the list. */
interface Entry {
  readonly code: string;
  readonly country: string;
  readonly continent: Continent | "AN";
  readonly point: Point | undefined;
}

/**
 * Parses a list into places, in the same order. A place's region follows from its continent and longitude, as for a
 * request. An invalid list ends the command with a one-line error.
 * @param text the file's content
 * @param path the file's name, for error messages
 */
export function parsePlanet(text: string, path: string): readonly Place[] {
  const table = Object.entries(parseTable(text, path));
  if (table.length === 0 || table.length > PLACES_MAX) {
    fail(`${path}: ${table.length} data centers; expected 1 to ${PLACES_MAX}`);
  }
  const entries = table.map(([code, value]) => parseEntry(code, value, path));
  return withHosts(
    entries.map((entry) => {
      const point = locateEntry(entry, entries);
      return { code: entry.code, ...point, region: getRegion(entry.continent, point.longitude) };
    }),
  );
}

/**
 * Returns the first known location of these: the entry's own, its city's, that of another entry in its country, or that
 * of its region's hub.
 */
function locateEntry({ code, country, continent, point }: Entry, entries: readonly Entry[]): Point {
  const [latitude, longitude] = UNLISTED_POINTS.get(code) ?? [];
  const unlisted = latitude === undefined || longitude === undefined ? undefined : { latitude, longitude };
  const sameCountry = entries.find((other) => other.country === country && other.point !== undefined);
  const hub = findCity(HUB_CITIES[getRegion(continent, undefined)]) as Point;
  const found = point ?? unlisted ?? findCity(code) ?? sameCountry?.point ?? hub;
  return { latitude: found.latitude, longitude: found.longitude };
}

function parseTable(text: string, path: string): object {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    // The parser's message quotes the text, line breaks included; the position is enough.
    const [where] = /line \d+ column \d+/.exec(getErrorMessage(error)) ?? [];
    fail(
      `${path}: invalid JSON${where === undefined ? "" : ` (${where})`}; expected an object keyed by IATA code`,
    );
  }
  return isTable(value) ? value : fail(`${path}: ${quote(value)}; expected an object keyed by IATA code`);
}

const isTable = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !Array.isArray(value);

function parseEntry(code: string, value: unknown, path: string): Entry {
  const at = `${path}: ${quote(code)}`;
  if (!/^[A-Z]{3}$/.test(code)) {
    fail(`${at}; expected an IATA code of three capital letters`);
  }
  if (!isTable(value)) {
    fail(`${at} is ${quote(value)}; expected an object`);
  }
  const fields: ReadonlyMap<string, unknown> = new Map(Object.entries(value));
  const refuse = (name: string, allowed: string): never =>
    fail(`${at}: "${name}" is ${quote(fields.get(name))}; expected ${allowed}`);
  const text = (name: string, pattern: RegExp, allowed: string): string => {
    const found = fields.get(name);
    return typeof found === "string" && pattern.test(found) ? found : refuse(name, allowed);
  };
  const degrees = (name: string, max: number): number => {
    const found = fields.get(name);
    const isGood = typeof found === "number" && Math.abs(found) <= max;
    return isGood ? found : refuse(name, `a number from -${max} to ${max}`);
  };
  const names = Object.keys(CONTINENTS);
  text("city", /^/, "a name");
  const country = text("cca2", /^[A-Z]{2}$/, "a country code of two capital letters");
  const region = text("region", new RegExp(`^(${names.join("|")})$`), `one of ${names.join(", ")}`);
  // Both coordinates or neither.
  const isPlaced = fields.has("lat") || fields.has("lon");
  const point = isPlaced ? { latitude: degrees("lat", 90), longitude: degrees("lon", 180) } : undefined;
  return { code, country, continent: CONTINENTS[region] ?? "NA", point };
}

/** Resolves the POPs of a simulation or a cluster from their city codes. */
import { fail } from "../../cli/terminal/run.ts";
import { CITIES, CITY_ALIASES, type City, findCity } from "../../shared/places/cities.ts";

/** The four POPs of the demo. */
export const DEFAULT_POPS: readonly string[] = ["LHR", "CDG", "CHI", "TYO"];

/**
 * Returns the city of each code.
 * @param reject is called for an unknown code, a duplicate city, or an empty list
 */
export function resolvePops(
  codes: readonly string[],
  reject: (message: string) => never = fail,
): readonly { name: string; city: City }[] {
  const seen = new Map<string, string>();
  const pops = codes.map((code) => {
    const name = code.trim().toUpperCase();
    const city = findCity(name);
    if (city === undefined) {
      reject(describeUnknownCity(code.trim()));
    }
    const duplicate = seen.get(city.code);
    if (duplicate === name) {
      reject(`POP ${name} is listed twice`);
    }
    if (duplicate !== undefined) {
      reject(`POPs ${duplicate} and ${name} are the same city, ${city.name}`);
    }
    seen.set(city.code, name);
    return { name, city };
  });
  if (pops.length === 0) {
    reject(`no POP given; the default is ${DEFAULT_POPS.join(",")}`);
  }
  return pops;
}

function describeUnknownCity(code: string): string {
  if (code === "") {
    return `a POP code is empty; expected comma-separated codes, such as ${DEFAULT_POPS.join(",")}`;
  }
  const known = [...CITIES.keys()].sort().join(" ");
  const aliases = Object.entries(CITY_ALIASES).map(([alias, target]) => `${alias}=${target}`);
  return `unknown POP ${JSON.stringify(code)}; known: ${known}, ${aliases.join(", ")}`;
}

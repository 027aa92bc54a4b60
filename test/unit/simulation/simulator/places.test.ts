/** The locations of the POPs in a planet run. */
import { describe, expect, test } from "vitest";
import { findCity, HUB_CITIES } from "../../../../shared/places/cities.ts";
import { parsePlanet } from "../../../../simulation/simulator/place-file.ts";
import { builtInPlaces, choosePops, ownerPlaces } from "../../../../simulation/simulator/places.ts";

const MARSEILLE = { city: "Marseille", cca2: "FR", region: "Europe", lat: 43.3, lon: 5.37 };
const read = (list: unknown) => parsePlanet(JSON.stringify(list), "planet.json");
const [hub] = [findCity(HUB_CITIES.afr)];

describe("parsing a list of data centers", () => {
  test("returns the places in order, each with its coordinates, its region and whether it hosts Durable Objects", () => {
    const places = read({
      GRU: { city: "São Paulo", cca2: "BR", region: "South America", lat: -23.4, lon: -46.5, name: "x" },
      // Three entries without coordinates: a city with a known code, one in a country that is on the list, and one with
      // neither.
      SHA: { city: "Shanghai", cca2: "CN", region: "Asia" },
      XXF: { city: "", cca2: "FR", region: "Europe" },
      XXA: { city: "Elsewhere", cca2: "XX", region: "Africa" },
      MRS: MARSEILLE,
      DXB: { city: "Dubai", cca2: "AE", region: "Middle East", lat: 25.2, lon: 55.3 },
    });
    const rows = places.map(({ code, latitude, longitude, region, hostsObjects }) =>
      [code, latitude, longitude, region, hostsObjects].join(" "),
    );
    expect(rows).toEqual([
      "GRU -23.4 -46.5 sam false",
      "SHA 31.23 121.47 apac false",
      "XXF 43.3 5.37 weur false",
      `XXA ${hub?.latitude} ${hub?.longitude} afr false`,
      "MRS 43.3 5.37 weur true",
      "DXB 25.2 55.3 me false",
    ]);
  });

  test("prefers the list's coordinates, and lets the first place host Durable Objects if no known host is listed", () => {
    const [place] = read({ SHA: { city: "Shanghai", cca2: "CN", region: "Asia", lat: 1, lon: -2 } });
    expect(place).toMatchObject({ latitude: 1, longitude: -2, hostsObjects: true });
  });

  const broken = (changes: Record<string, unknown>) => ({ MRS: { ...MARSEILLE, ...changes } });
  test.each([
    ["{\n", "invalid JSON (line 2 column 1); expected an object keyed by IATA code"],
    ["[1]", "a list of 1; expected an object keyed by IATA code"],
    ["{}", "0 data centers; expected 1 to 1000"],
    ['{"__proto__":{}}', '"__proto__"; expected an IATA code of three capital letters'],
    ['{"MRS":7}', '"MRS" is 7; expected an object'],
    [broken({ city: 1 }), '"MRS": "city" is 1; expected a name'],
    [broken({ cca2: undefined }), '"MRS": "cca2" is nothing; expected a country code of two capital letters'],
    [broken({ region: "Europa" }), '"MRS": "region" is "Europa"; expected one of Africa, Antarctica, '],
    [broken({ lat: 90.5 }), '"MRS": "lat" is 90.5; expected a number from -90 to 90'],
  ])("rejects the invalid list %j", (list, line) => {
    const text = typeof list === "string" ? list : JSON.stringify(list);
    expect(() => parsePlanet(text, "planet.json")).toThrow(`planet.json: ${line}`);
  });
});

describe("choosing POPs", () => {
  const places = builtInPlaces();

  test.each([1, 2, 7, 24, 72, 73])(
    "picks %i of 73 places in order, with a proportional number of Durable Object hosts and at least one",
    (count) => {
      const chosen = choosePops(places, count);
      expect(chosen).toHaveLength(count);
      expect(places.filter((place) => chosen.includes(place))).toEqual(chosen);
      const hosts = chosen.filter(({ hostsObjects }) => hostsObjects).length;
      expect(hosts).toBe(Math.max(1, Math.round((count * 30) / 73)));
      expect(builtInPlaces(count)).toEqual(chosen);
    },
  );
});

test.each([
  ["LHR", "LHR"],
  ["DUB", "LHR"],
  ["GRU", "MIA"],
  ["JNB", "MRS"],
  ["DXB", "WAW"],
  ["PER", "MEL"],
])("a Durable Object that is first called from %s is placed in %s", (from, to) => {
  const places = builtInPlaces();
  const host = ownerPlaces(places)[places.findIndex(({ code }) => code === from)] ?? -1;
  expect(places[host]?.code).toBe(to);
});

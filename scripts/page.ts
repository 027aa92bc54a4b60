/** `node scripts/page.ts [FOLDER]`: builds the dashboard into FOLDER, by default dist/page. */
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { geoNaturalEarth1, geoPath } from "d3-geo";
import { build, type Metafile, type Plugin } from "esbuild";
import { feature } from "topojson-client";
import type { GeometryCollection, Topology } from "topojson-specification";
import { parseOptions, runCli } from "../cli/terminal/run.ts";
import { CITIES, CITY_ALIASES, findCity } from "../shared/places/cities.ts";
import { DIST, ROOT } from "./entries.ts";

/**
 * The packages that supply the map data. They are read directly, so they do not appear in the bundler's
 * metafile.
 */
export const MAP_DATA_PACKAGES: readonly string[] = ["world-atlas"];

export const PAGE_DIST = join(DIST, "page");
const SOURCE = join(ROOT, "plugins/dashboard/page");

const HELP = `node scripts/page.ts [FOLDER]

Builds the dashboard into FOLDER (default: dist/page): one document, one style sheet, one script and an icon.
`;

/** Browsers of the last three years. */
const TARGET = ["es2022", "chrome123", "firefox120", "safari17.5"];

/**
 * The map's width in SVG units. One decimal place is enough, because 0.1 units is less than a pixel on any
 * screen.
 */
const MAP_WIDTH = 1000;
const MAP_DIGITS = 1;
/** The map is cropped to these latitudes. Antarctica and the Arctic ice have no data centres. */
const SOUTH = -57;
const NORTH = 80;

/** Builds the dashboard into `folder`, which is emptied first. */
export async function buildPage(folder: string): Promise<Metafile> {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  for (const file of ["index.html", "icon.svg"]) {
    copyFileSync(join(SOURCE, file), join(folder, file));
  }
  // The local cluster serves its own response in place of this file.
  writeFileSync(join(folder, "cluster.json"), "null\n");
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: { page: join(SOURCE, "main.tsx") },
    outdir: folder,
    bundle: true,
    minify: true,
    // Preact can set `innerHTML`, which the dashboard never asks for. Renaming the property rules it out.
    mangleProps: /^innerHTML$/,
    format: "esm",
    target: TARGET,
    // The map is projected at build time from 8,000 points and a hundred cities. The browser gets only one
    // path and the cities' coordinates.
    plugins: [worldMapPlugin],
    metafile: true,
    logLevel: "warning",
  });
  return metafile;
}

const worldMapPlugin: Plugin = {
  name: "world",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^onecount:world$/ }, ({ path }) => ({ path, namespace: "world" }));
    onLoad({ filter: /.*/, namespace: "world" }, () => ({ contents: buildWorldModule(), loader: "js" }));
  },
};

/**
 * Provides the dashboard's files as a module, for a Worker whose static assets are other files.
 * @param folder the folder that contains the built dashboard
 */
export const createPageFilesPlugin = (folder: string): Plugin => ({
  name: "page-files",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^onecount:page$/ }, ({ path }) => ({ path, namespace: "page-files" }));
    onLoad({ filter: /.*/, namespace: "page-files" }, () => {
      const files = readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), "utf8")]);
      const version = createHash("sha256").update(JSON.stringify(files)).digest("hex").slice(0, 16);
      const contents = `export const FILES = ${JSON.stringify(Object.fromEntries(files))};
        export const VERSION = "${version}";`;
      return { contents, loader: "js" };
    });
  },
});

const round = (value: number): number => Number(value.toFixed(MAP_DIGITS));

/**
 * Writes each point of a path's polygons as its distance from the previous point. The shape stays the same, and the
 * path takes half as much space.
 */
export function toRelativePath(path: string): string {
  return path.replace(/M([^Z]+)Z/g, (_, polygon: string) => {
    const points = polygon.split("L").map((point) => point.split(",").map(Number) as [number, number]);
    const steps = points.map(([x, y], index) => {
      const [previousX, previousY] = points[index - 1] ?? [0, 0];
      return `${round(x - previousX)} ${round(y - previousY)}`;
    });
    return `M${steps[0]}l${steps.slice(1).join(" ")}z`;
  });
}

function buildWorldModule(): string {
  const file = createRequire(import.meta.url).resolve("world-atlas/land-110m.json");
  const topology = JSON.parse(readFileSync(file, "utf8")) as Topology<{ land: GeometryCollection }>;
  const land = feature(topology, topology.objects.land);
  const projection = geoNaturalEarth1().fitWidth(MAP_WIDTH, { type: "Sphere" });
  const y = (latitude: number): number => projection([0, latitude])?.[1] ?? 0;
  const top = y(NORTH);
  const height = Math.round(y(SOUTH) - top);
  const [offsetX, offsetY] = projection.translate();
  projection.translate([offsetX, offsetY - top]).clipExtent([
    [0, 0],
    [MAP_WIDTH, height],
  ]);
  const path = toRelativePath(geoPath(projection).digits(MAP_DIGITS)(land) ?? "");
  const codes = [...CITIES.keys(), ...Object.keys(CITY_ALIASES)];
  const places = codes.flatMap((code) => {
    const city = findCity(code);
    const point = city && projection([city.longitude, city.latitude]);
    return city && point ? [[code, [city.name, ...point.map(round)]]] : [];
  });
  return [
    `export const LAND = ${JSON.stringify(path)};`,
    `export const WIDTH = ${MAP_WIDTH};`,
    `export const HEIGHT = ${height};`,
    `export const PLACES = ${JSON.stringify(Object.fromEntries(places))};`,
  ].join("\n");
}

if (import.meta.main) {
  await runCli(async () => {
    const [folder = PAGE_DIST] = parseOptions({}, HELP, 1).positionals;
    await buildPage(folder);
  });
}

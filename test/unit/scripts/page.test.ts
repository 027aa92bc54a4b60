/** The built dashboard is small, complete, and loads nothing from other origins. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { beforeAll, expect, it } from "vitest";
import { buildPage, toRelativePath } from "../../../scripts/page.ts";
import { findCity } from "../../../shared/places/cities.ts";
import { createTempFolder } from "../temp-project.ts";

/** The maximum size of all files together, gzipped. */
const GZIP_BYTES_MAX = 100_000;

const { folder } = createTempFolder();
beforeAll(async () => void (await buildPage(folder)));

it("the dashboard's files total less than 100 KB when gzipped", () => {
  const files = readdirSync(folder);
  expect(files.sort()).toEqual(["cluster.json", "icon.svg", "index.html", "page.css", "page.js"]);
  const bytes = files.reduce((sum, file) => sum + gzipSync(readFileSync(join(folder, file))).length, 0);
  expect(bytes).toBeLessThan(GZIP_BYTES_MAX);
});

it("the dashboard loads nothing from other origins, and has no inline scripts or styles", () => {
  const html = readFileSync(join(folder, "index.html"), "utf8");
  const urls = Array.from(html.matchAll(/(?:src|href)="([^"]*)"/g), ([, url]) => url);
  expect(urls.every((url) => url?.startsWith("./"))).toBe(true);
  expect(html).not.toMatch(/<style|style=|<script>| on\w+=/);
  expect(readFileSync(join(folder, "page.css"), "utf8")).not.toMatch(/url\(|@import/);
  expect(readFileSync(join(folder, "page.js"), "utf8")).not.toMatch(/\beval\(|new Function\(|\.innerHTML/);
});

it("the dashboard includes the locations of the cluster's cities, by airport code and by city code", () => {
  const script = readFileSync(join(folder, "page.js"), "utf8");
  for (const code of ["LHR", "CHI", "TYO", "SYD"]) {
    expect(script).toContain(`${code}:["${findCity(code)?.name}",`);
  }
});

it("the map's polygons keep their points in a relative path", () => {
  expect(toRelativePath("M339,416.9L342.7,418.8L340,418.8ZM0,0.1L0.3,0L1,2Z")).toBe(
    "M339 416.9l3.7 1.9 -2.7 0zM0 0.1l0.3 -0.1 0.7 2z",
  );
});

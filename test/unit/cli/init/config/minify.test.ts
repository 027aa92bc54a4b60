/** `onecount init` turns on minifying in the configurations that it creates, and only suggests it for others. */
import { readFileSync } from "node:fs";
import { beforeEach, describe, expect, it } from "vitest";
import { readConfigFile } from "../../../../../cli/config/config-file.ts";
import { enterProject, write } from "../../../temp-project.ts";
import { init } from "../run-init.ts";

beforeEach(enterProject);

const MINIFIED = { minify: true, keep_names: false };

function readSettings(file: string) {
  const { minify, keep_names } = readConfigFile(file).config;
  return { minify, keep_names };
}

function writeWorker(settings: object = {}, manifest: object = {}): void {
  const config = { name: "shop", main: "index.js", compatibility_date: "2026-10-06", ...settings };
  write({
    "package.json": JSON.stringify(manifest),
    "wrangler.jsonc": JSON.stringify(config),
    "index.js": 'export default { fetch: () => new Response("hello") };\n',
  });
}

describe("a configuration that init creates", () => {
  it("sets minify and turns off keep_names in a new project", async () => {
    write({ "package.json": '{ "name": "hello" }' });
    expect(await init()).toMatchObject({ status: 0, stdout: expect.not.stringContaining("cold start") });
    expect(readSettings("wrangler.jsonc")).toEqual(MINIFIED);
  });

  it.each([
    ["--proxy", "limiter/wrangler.jsonc"],
    ["--separate-objects", "limiter-objects/wrangler.jsonc"],
  ])("sets minify and turns off keep_names in the second Worker of %s", async (flag, file) => {
    writeWorker();
    expect(await init(flag)).toMatchObject({ status: 0 });
    expect(readSettings(file)).toEqual(MINIFIED);
    expect(readSettings("wrangler.jsonc")).toEqual({});
  });

  it("has neither setting in an Astro project, which Vite builds", async () => {
    write({ "package.json": '{ "name": "blog", "dependencies": { "@astrojs/cloudflare": "14" } }' });
    expect(await init()).toMatchObject({ status: 0, stdout: expect.not.stringContaining("minify") });
    expect(readFileSync("wrangler.jsonc", "utf8")).not.toMatch(/minify|keep_names/);
  });
});

describe("an existing configuration", () => {
  it.each([
    [{}, "minify to true and keep_names to false"],
    [{ minify: true }, "keep_names to false"],
    [{ keep_names: true }, "minify to true"],
    [{ minify: false, keep_names: true }, undefined],
    [MINIFIED, undefined],
  ])("keeps its settings %j, and init suggests only the missing ones", async (settings, suggestion) => {
    writeWorker(settings);
    const { stdout } = await init();
    expect(/cold start, set (.*) in wrangler\.jsonc\./.exec(stdout)?.[1]).toBe(suggestion);
    expect(readSettings("wrangler.jsonc")).toEqual(settings);
  });

  it("gets no suggestion if Vite builds the Worker", async () => {
    writeWorker({}, { devDependencies: { "@cloudflare/vite-plugin": "1" } });
    expect(await init()).toMatchObject({ status: 0, stdout: expect.not.stringContaining("minify") });
  });

  it("gets no suggestion from a second run that changes nothing", async () => {
    writeWorker();
    await init();
    expect(await init()).toMatchObject({ status: 0, stdout: expect.not.stringContaining("minify") });
  });
});

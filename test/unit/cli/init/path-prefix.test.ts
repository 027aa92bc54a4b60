/** A path that ends in a slash covers everything below it in Express and nginx, but not in a rule. */
import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../temp-project.ts";
import { check } from "../check/run-check.ts";
import { init } from "./run-init.ts";

const SHOP = { name: "shop", main: "index.js", compatibility_date: "2026-10-06" };

beforeEach(() => {
  enterProject();
  write({ "wrangler.json": SHOP, "index.js": 'export default { fetch: () => new Response("hello") };\n' });
});

it.each(["/api/", "/login/"])(
  "init and check point out the wildcard for %s, and --strict passes",
  async (path) => {
    const advice = expect.stringContaining(`use "${path}*"`);
    expect(await init("--path", path)).toMatchObject({ status: 0, stderr: advice });
    expect(check({}, "--strict")).toMatchObject({ status: 0, stdout: advice });
  },
);

it.each(["/", "/api", "/api/*", ["/api/", "/api/*"]].map((path) => [path]))(
  "%j gets no advice",
  async (path) => {
    write({
      "wrangler.json": { ...SHOP, vars: { RULES: { api: { match: { path }, limit: 5, window: "1m" } } } },
    });
    expect(await init()).toMatchObject({ status: 0, stderr: "" });
    expect(check().stdout).not.toContain("no path below it");
  },
);

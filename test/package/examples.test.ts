/** Type-checks, bundles and runs the examples with the packed package. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, inject, it } from "vitest";
import { isFull } from "../length.ts";
import { BASIC_EXAMPLES, expectLimits } from "./basic-examples.ts";
import { compile } from "./compile.ts";
import { bin, copyExample, onecount, run } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

/** The guarantees that `onecount check` prints for each example. */
const GUARANTEES = {
  ...Object.fromEntries(BASIC_EXAMPLES.map((name) => [name, ["at most 5 in any 1m worldwide"]])),
  login: ["at most 5 in any 15m worldwide", "at most 50 in any 15m", "at most 100 in any 1h"],
  chat: [
    ...["at most 10 in any 10s worldwide", "at most 200 in any 10s", "at most 10 in any 15m worldwide"],
    ...["at most 10 in any 1d worldwide", "at most 60 in any 10m"],
  ],
  "model-gateway": ["at most 10000 in any 1m worldwide", "at most 20 in any 1m"],
  "paid-api": ["at most 1000 in"],
  "nightly-job": ["at most 60 in any 1m worldwide"],
};

it.each(BASIC_EXAMPLES)("the example %s enforces its limit, and sends the rate limit headers", (name) =>
  expectLimits(name, copyExample(name, `${name}-limits`)),
);

it.each(["hono", "itty"])("the example %s gives a paying customer a higher limit", async (name) => {
  const worker = await startInWorkerd(copyExample(name, `${name}-pays`));
  const headers = { "CF-Connecting-IP": "203.0.113.1", Authorization: "Bearer ann-secret" };
  const response = await fetch(`${worker.url}/hello/ann`, { headers }).finally(worker.stop);
  expect(response.headers.get("RateLimit-Policy")).toBe('"site";q=50;w=60');
});

let typeCheckFolders: readonly string[] = [];
beforeAll(() => {
  typeCheckFolders = Object.keys(GUARANTEES).map((name) => copyExample(name, `${name}-types`));
});

describe.each(Object.entries(GUARANTEES))("the example %s", (name, guarantees) => {
  it("compiles with its own module resolution, and with nodenext", () => {
    const folder = join(inject("projects"), `${name}-types`);
    expect(compile(folder, typeCheckFolders)).toBe("");
    expect(compile(folder, typeCheckFolders, "--module", "nodenext", "--moduleResolution", "nodenext")).toBe(
      "",
    );
  });

  it.runIf(isFull || name === "hono")("passes `wrangler deploy --dry-run`", async () => {
    const folder = copyExample(name, `${name}-deploy`);
    const deployed = await run(folder, bin("wrangler"), "deploy", "--dry-run", "--outdir", "out");
    expect([deployed.code, deployed.stderr]).toEqual([0, ""]);
    expect(existsSync(join(folder, "out/index.js"))).toBe(true);
  });

  it("passes `onecount check --strict`, which prints the expected guarantees", async () => {
    const checked = await onecount(copyExample(name, `${name}-check`), "check", "--strict");
    expect(checked).toMatchObject({ code: 0, stderr: "" });
    for (const guarantee of guarantees) {
      expect(checked.stdout).toContain(guarantee);
    }
  });
});

it("the recipes compile", () => {
  const folder = copyExample("recipes");
  expect(compile(folder, [folder])).toBe("");
});

it("the examples depend on the major versions that the tests use", () => {
  const read = (file: string) => JSON.parse(readFileSync(new URL(`../../${file}`, import.meta.url), "utf8"));
  const manifest = read("package.json");
  for (const name of [...Object.keys(GUARANTEES), "recipes"]) {
    const { dependencies, devDependencies } = read(`examples/${name}/package.json`);
    expect(dependencies.onecount).toBe(`file:../onecount-${manifest.version}.tgz`);
    for (const [dependency, range] of Object.entries({ ...dependencies, ...devDependencies })) {
      if (dependency === "onecount") {
        continue;
      }
      const major = /\d+/.exec(String(manifest.devDependencies[dependency]))?.[0];
      expect([dependency, /\d+/.exec(String(range))?.[0]]).toEqual([dependency, major]);
    }
  }
});

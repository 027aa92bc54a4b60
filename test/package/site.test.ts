/** `onecount/site` in bundles like those of full-stack frameworks. `npm run frameworks` tests it in the real ones. */
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import { type BuildOptions, build } from "esbuild";
import { describe, expect, inject, it, onTestFinished } from "vitest";
import { runWorkers } from "../cluster/workers.ts";
import { countEngines } from "./framework-sizes.ts";
import { createProject, getStatuses, run } from "./tools.ts";

const MODULE = `import { createLimiter, dashboard, metrics } from "onecount/site";
  const limiter = createLimiter({
    plugins: [metrics, dashboard],
    rules: { api: { match: false, limit: 2, window: "1h", deadline: "10s" } },
  });`;

const ROUTE = `${MODULE}
  export default async () => new Response(null, { status: (await limiter.limit("api", "ann")).success ? 200 : 429 });`;

/** How each tool resolves packages. */
const BUILDS = {
  "a route of Next.js": { conditions: ["node", "production"] },
  "a middleware of Next.js": { conditions: ["edge-light", "browser", "production"] },
  Nuxt: { conditions: ["workerd", "worker", "browser", "edge-light", "production"] },
  "SvelteKit 3": { conditions: ["workerd", "worker", "production"] },
  "SvelteKit 2": { external: ["onecount"] },
} satisfies Record<string, BuildOptions>;
const WRANGLER = { conditions: ["workerd", "worker", "browser"], external: ["cloudflare:workers"] };

async function bundle(contents: string, options: BuildOptions): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: inject("projects") },
    bundle: true,
    format: "esm",
    platform: "neutral",
    logLevel: "silent",
    ...options,
    write: false,
  });
  return outputFiles[0]?.text ?? "";
}

const writeModule = (code: string): string =>
  join(createProject(`site/${crypto.randomUUID()}`, { "index.mjs": code }), "index.mjs");

/** Bundles a `worker.js` around a framework's build, which loads its route at the first request. */
async function bundleSite(route: string, options: BuildOptions = BUILDS.Nuxt): Promise<string> {
  const file = JSON.stringify(writeModule(await bundle(route, options)));
  const wrapper = `${MODULE}
    export { KeyOwner } from "onecount";
    export default limiter.protect(async (request) => (await import(${file})).default(request));`;
  return bundle(wrapper, WRANGLER);
}

async function start(code: string): Promise<string> {
  const { urls, stop } = await runWorkers({
    site: {
      code,
      compatibilityDate: "2026-01-01",
      compatibilityFlags: ["nodejs_compat"],
      classes: ["KeyOwner"],
      isBound: false,
    },
  });
  onTestFinished(stop);
  return urls.site ?? "";
}

describe("in workerd", () => {
  it.each(Object.entries(BUILDS))("%s adds no engine, and is limited", async (_, options) => {
    const code = await bundleSite(ROUTE, options);
    expect(countEngines(code)).toBe(1);
    expect(await getStatuses(3, await start(code))).toEqual([200, 200, 429]);
  });

  it("a main module that Cloudflare's Vite plugin bundles has the engine", async () => {
    const options = { ...WRANGLER, conditions: [...WRANGLER.conditions, "production"] };
    expect(countEngines(await bundle(ROUTE, options))).toBe(1);
  });

  it("a main module that vinext bundles has the engine, and is limited", async () => {
    const main = `${MODULE} export { KeyOwner } from "onecount/core";
      export default limiter.protect(() => new Response(), "api");`;
    const conditions = ["react-server", "module", "node", "production", "workerd", "worker"];
    const code = await bundle(main, { ...WRANGLER, conditions });
    expect(countEngines(code)).toBe(1);
    expect(await getStatuses(3, await start(code))).toEqual([200, 200, 429]);
  });

  it.each([
    ["protect", 'export default limiter.protect(() => new Response(), "api").fetch;', [200, 200, 429]],
    [
      "Hono's middleware",
      `import { Hono } from "hono"; import { rateLimit } from "onecount/hono";
      export default new Hono().get("/", rateLimit(limiter, "api"), (c) => c.text("")).fetch;`,
      [200, 200, 429],
    ],
    [
      "an adapter, whose cost may exceed the remaining quota",
      `import { createRateLimitBinding } from "onecount/adapters";
      const { limit } = createRateLimitBinding(limiter, "api");
      export default async () => new Response(null, { status: (await limit({ key: "ann", delta: 3 })).success ? 200 : 429 });`,
      [200, 429, 429],
    ],
  ])("a route can use %s", async (_, route, statuses) => {
    const code = await bundleSite(MODULE + route, { ...BUILDS.Nuxt, external: WRANGLER.external });
    expect(countEngines(code)).toBe(1);
    expect(await getStatuses(3, await start(code))).toEqual(statuses);
  });

  it("a route throws if the Worker has no limiter", async () => {
    const route = `${MODULE} export class KeyOwner {}
      export default { fetch: async () => new Response(await limiter.limit("api", "ann").catch(String)) };`;
    const response = await fetch(await start(await bundle(route, BUILDS.Nuxt)));
    expect(await response.text()).toContain("LimiterError: The Worker's main module has not created");
  });

  it.each(["Nuxt", "SvelteKit 2"] as const)(
    "an outdated build of %s gets the new rules, and a warning",
    async (name) => {
      const route = `const lines = []; console.warn = (line) => lines.push(line);
      ${MODULE.replace("limit: 2", "limit: 9")}
      export default async () => Response.json([(await limiter.limit("api", "ann")).limit, lines.join()]);`;
      const response = await fetch(await start(await bundleSite(route, BUILDS[name])));
      expect(await response.json()).toEqual([2, expect.stringContaining("build the site again")]);
    },
  );

  it("a second limiter in the module stops the Worker from starting", async () => {
    const main = `${MODULE} createLimiter(); export { KeyOwner } from "onecount"; export default {};`;
    await expect(start(await bundle(main, WRANGLER))).rejects.toThrow("has one limiter for the whole Worker");
  });
});

describe("outside workerd", () => {
  const runInNode = async (code: string, options: BuildOptions): Promise<string> =>
    (await run("/", process.execPath, writeModule(await bundle(code, options)))).stdout;

  it("a build counts in memory, even if it starts in another folder", async () => {
    const script = `${MODULE}
      const limit = async () => (await limiter.limit("api", "ann")).success;
      console.log(await limit(), await limit(), await limit());`;
    expect(await runInNode(script, BUILDS["a route of Next.js"])).toContain("true true false");
  });

  it("a build has all exports and methods", async () => {
    const script = `import * as site from "onecount/site";
      console.log(Object.keys(site).sort(), Reflect.ownKeys(site.createLimiter()).map(String).sort());`;
    const real = await runInNode(script, { external: ["onecount"] });
    expect(real).toContain("limitAll");
    expect(await runInNode(script, BUILDS.Nuxt)).toBe(real);
  });

  it("the sandbox of Next.js allows requests, and says so once", async () => {
    const script = `${MODULE}
      globalThis.results = Promise.all([limiter.limit("api", "ann"), limiter.reset("api", "ann").catch(({ code }) => code)]);`;
    const code = await bundle(script, { conditions: ["edge-light", "development"], format: "iife" });
    const lines: string[] = [];
    const globals = {
      EdgeRuntime: "edge-runtime",
      console: { warn: (line: string) => lines.push(line) },
      setTimeout,
      clearTimeout,
    };
    expect(await runInNewContext(`${code}; results`, globals)).toMatchObject([
      { success: true, source: "fallback" },
      "unavailable",
    ]);
    expect(lines).toEqual([expect.stringContaining("allows every request")]);
  });
});

/** A framework evaluates the limiter's module once for the main file, and again for its routes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { allBundles, GET_SITE_LIMITER } from "../../../presets/site/shared-limiter.ts";
import { ROOT } from "../../../scripts/entries.ts";
import { findCodeBlocks } from "../../../scripts/markdown.ts";
import { type Deployment, deploy, type Isolate, SECOND } from "../support/deployment.ts";

const SYDNEY = { colo: "SYD", continent: "OC", latitude: -33.9, longitude: 151.2 };

// Virtual isolates share Node's global object, so each test uses one isolate at a time.
beforeEach(() => void vi.stubGlobal("WebSocketPair", Object));
afterEach(() => {
  vi.unstubAllGlobals();
  delete allBundles[GET_SITE_LIMITER];
});

function startInSydney(site: Deployment): Isolate {
  delete allBundles[GET_SITE_LIMITER];
  return site.startIsolate(SYDNEY);
}

it.each([
  ["Next.js, Nuxt and SvelteKit 3", "./presets/site-routes.ts"],
  ["SvelteKit 2", "onecount/site"],
])("a route of %s uses the main module's hub connection, and decides locally", async (_, entry) => {
  const site = await deploy({
    program: `import { createLimiter } from "onecount/site";
      import { createLimiter as createInRoute } from "${entry}";
      const rules = { reports: { match: false, limit: 100, window: "1m" } };
      const [main, route] = [createLimiter({ rules }), createInRoute({ rules })];
      export default main.protect(async () => new Response((await route.limit("reports", "ann")).source));`,
  });
  const isolate = startInSydney(site);
  const sources: string[] = [];
  while (sources.length < 40) {
    sources.push(await (await isolate.fetch("/report")).text());
    await site.advance(SECOND);
    if (sources.length === 10) {
      expect(site.network.calls({ from: isolate, method: "connect" }).map(({ to }) => to.name)).toEqual([
        "oc",
      ]);
    }
  }
  expect(sources).toEqual(Array(40).fill("local"));
  expect(site.logs()).toEqual([]);
});

it("the manual's login calls its owners at once in a new isolate", async () => {
  const blocks = findCodeBlocks(readFileSync(join(ROOT, "docs/guides/frameworks.md"), "utf8"));
  const readSample = (text: string): string | undefined =>
    blocks.find(({ code }) => code.includes(text))?.code;
  const site = await deploy({
    program: `${readSample("export const limiter")}
      ${readSample("function authorize")?.replace(/^import .*/, "")}
      const verifyPassword = () => ({ checkedAt: Date.now() });
      export default limiter.protect(async (request) => Response.json(await authorize({}, request)));`,
  });
  const isolate = startInSydney(site);
  const start = site.now;
  const { checkedAt } = (await (await isolate.fetch("/login")).json()) as { checkedAt: number };
  const delays = site.network
    .calls({ from: isolate, to: "owner" })
    .filter(({ at }) => at < checkedAt)
    .map(({ at }) => Math.floor(at) - start);
  expect(new Set(delays)).toEqual(new Set([0]));
});

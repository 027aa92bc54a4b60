/** `connectLimiter` in Node, as under SvelteKit's `vite dev`. `getPlatformProxy` returns these bindings of Miniflare. */
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, describe, expect, it, vi } from "vitest";
import { LATEST_FEATURES } from "../../cli/config/wrangler-version.ts";
import { bundle } from "../../loadtest/cluster/bundle.ts";
import { ROOT } from "../../scripts/entries.ts";

const exact = { match: false, window: "300d", deadline: "10s", exact: true };
const RULES = {
  api: { ...exact, limit: 5 },
  tokens: { ...exact, limit: 100, cost: { by: "response-json:total", hold: 10, max: 60 } },
};

const path = (file: string): string => JSON.stringify(join(ROOT, file));
const folder = await mkdtemp(join(tmpdir(), "onecount-proxy-"));
await writeFile(
  join(folder, "source.js"),
  `import { createLimiter } from ${path("presets/library.ts")};
  import { serveLimiter } from ${path("presets/service.ts")};
  export { KeyOwner } from ${path("presets/library.ts")};
  export const RateLimiter = serveLimiter(createLimiter());
  export default {};`,
);
await bundle({ limiter: join(folder, "source.js") }, folder);
await build({
  entryPoints: [join(ROOT, "worker/service/client.ts")],
  outfile: join(folder, "client.mjs"),
  bundle: true,
  format: "esm",
  platform: "node",
  plugins: [
    {
      name: "the package's #workers in Node",
      setup: ({ onResolve }) =>
        onResolve({ filter: /^cloudflare:workers$|platform\/workers\.ts$/ }, () => ({
          path: join(ROOT, "testing/node/workers.ts"),
        })),
    },
  ],
  external: ["./runtime.ts"],
});

const common = { modules: true, compatibilityDate: LATEST_FEATURES.compatibilityDate };
const miniflare = new Miniflare(
  convertV4MiniflareOptions({
    cf: false,
    workers: [
      {
        ...common,
        name: "application",
        script: "",
        serviceBindings: { LIMITER: { name: "limiter", entrypoint: "RateLimiter" } },
      },
      {
        ...common,
        name: "limiter",
        compatibilityFlags: ["nodejs_als"],
        script: await readFile(join(folder, "limiter.js"), "utf8"),
        bindings: { RULES, KEY_SECRET: "c0ffee12345678900987654321eeff0c5a5b5c5d" },
        durableObjects: { KEY_OWNER: { className: "KeyOwner", useSQLite: true } },
      },
    ],
  }),
);
afterAll(async () => {
  await miniflare.dispose();
  await rm(folder, { recursive: true, force: true });
});

const { connectLimiter } = await import(pathToFileURL(join(folder, "client.mjs")).href);
const limiter = connectLimiter({ env: await miniflare.getBindings() });
const createRequest = (): Request =>
  new Request("https://site.example/", { headers: { "cf-connecting-ip": "192.0.2.1" } });

describe("through the proxy", { timeout: 60_000 }, () => {
  it("limit allows 5 of 7 calls", async () => {
    const results: boolean[] = [];
    while (results.length < 7) {
      results.push((await limiter.limit("api", "ann", { request: createRequest() })).success);
    }
    expect(results).toEqual([true, true, true, true, true, false, false]);
  });

  it("a reservation is settled", async () => {
    await (await limiter.reserve("api", "bob")).settle(3);
    expect(await limiter.peek("api", "bob")).toMatchObject({ remaining: 2 });
  });

  it("a middleware runs its functions", async () => {
    const { fetch } = limiter.protect(() => new Response(), "api", { key: () => "cy", cost: async () => 3 });
    expect([(await fetch(createRequest())).status, (await fetch(createRequest())).status]).toEqual([
      200, 429,
    ]);
  });

  it("a middleware charges the cost in a response's body", async () => {
    const { fetch } = limiter.protect(() => Response.json({ total: 40 }), "tokens");
    expect(await (await fetch(createRequest())).json()).toEqual({ total: 40 });
    await vi.waitFor(
      async () => expect((await limiter.peek("tokens", createRequest())).remaining).toBe(60),
      10_000,
    );
  });
});

/** `npx onecount init` in new projects, from the first command to the first 429. */

import { mkdirSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { isFull } from "../length.ts";
import { generateTypes, tsc } from "./compile.ts";
import { extractFiles, readRepositoryFile } from "./docs.ts";
import {
  bin,
  createProject,
  getStatuses,
  onecount,
  ROOT,
  replaceInFile,
  run,
  startDevServer,
} from "./tools.ts";

const HELLO = extractFiles(readRepositoryFile("test/package/hello-world-template.md"));
const buildShopConfig = (settings: object): string =>
  JSON.stringify({ name: "shop", compatibility_date: "2026-10-06", ...settings }, undefined, "\t");
const TSCONFIG = JSON.stringify({
  compilerOptions: {
    target: "es2024",
    lib: ["es2024"],
    jsx: "react-jsx",
    module: "es2022",
    moduleResolution: "Bundler",
    types: ["./worker-configuration.d.ts"],
    noEmit: true,
    isolatedModules: true,
    strict: true,
    skipLibCheck: true,
  },
  include: ["worker-configuration.d.ts", "src"],
});
const PAGE = { "public/index.html": "<h1>Shop</h1>\n" };

/** Each generated project: its files, its status for the demo path, and the options that Wrangler needs. */
const PROJECTS = {
  empty: [{ "package.json": '{ "name": "hello" }' }, 200],
  plain: [{ ...HELLO, "tsconfig.json": TSCONFIG }, 200],
  "hono-with-assets": [
    {
      "wrangler.jsonc": buildShopConfig({
        main: "src/index.ts",
        assets: { binding: "ASSETS", directory: "./public" },
      }),
      "src/index.ts": `import { Hono } from "hono";

const app = new Hono<{ Bindings: Env }>();

app.get("/message", (c) => {
  return c.text("Hello Hono!");
});

export default app;
`,
      "tsconfig.json": TSCONFIG,
      ...PAGE,
    },
    404,
  ],
  "vite-spa": [
    {
      "wrangler.jsonc": buildShopConfig({
        main: "worker/index.ts",
        assets: { not_found_handling: "single-page-application" },
      }),
      "worker/index.ts": `export default {
  fetch(request) {
    const url = new URL(request.url);

    if (url.pathname.startsWith("/api/")) {
      return Response.json({ name: "Cloudflare" });
    }
    return new Response(null, { status: 404 });
  },
} satisfies ExportedHandler<Env>;
`,
      "index.html": "<h1>Shop</h1>\n",
      ...PAGE,
    },
    404,
    // In a real project, the Vite plugin sets the assets directory.
    "--assets=public",
  ],
  "assets-only": [{ "wrangler.jsonc": buildShopConfig({ assets: { directory: "./public" } }), ...PAGE }, 404],
  class: [
    {
      "wrangler.toml": 'name = "rpc"\nmain = "src/index.ts"\ncompatibility_date = "2024-09-23"\n',
      "src/index.ts": `import { WorkerEntrypoint } from "cloudflare:workers";

export default class extends WorkerEntrypoint<Env> {
  async fetch() {
    return new Response(String(this.add(1, 2)));
  }

  add(a: number, b: number) {
    return a + b;
  }
}
`,
      "tsconfig.json": TSCONFIG,
    },
    200,
  ],
} as const;

/** @param config the file that has the rule */
async function expectLimit(config: string, status: number, ...options: string[]): Promise<void> {
  // With a long window, no counter expires on a slow machine.
  replaceInFile(config, "1m", "1h");
  const folder = dirname(config);
  const worker = await startDevServer(folder, bin("wrangler"), "dev", ...options);
  // Stop Wrangler early, because its file watcher uses CPU while it runs.
  const statuses = await getStatuses(7, `${worker.url}/onecount-demo`).finally(worker.stop);
  expect(statuses).toEqual([status, status, status, status, status, 429, 429]);
}

describe.each(Object.entries(PROJECTS))(
  "after `onecount init`, the project %s",
  (name, [files, status, ...options]) => {
    const folder = createProject(`init/${name}`, files);
    beforeAll(async () => {
      const stderr = expect.stringMatching(/^(.*: (?:npx wrangler types|npm run cf-typegen)\n)?$/);
      expect(await onecount(folder, "init")).toMatchObject({ code: 0, stderr });
    });

    it("passes `onecount check --strict`", async () => {
      expect(await onecount(folder, "check", "--strict")).toMatchObject({ code: 0 });
    });

    // The empty project is minified without `keep_names`, so it shows that the Durable Object needs no class name.
    it.runIf(isFull || name === "empty" || name === "hono-with-assets")(
      "rejects the sixth request to the demo path",
      () => {
        const config = readdirSync(folder).find((file) => file.startsWith("wrangler.")) ?? "";
        return expectLimit(join(folder, config), status, ...options);
      },
    );

    it.runIf(isFull)("still compiles and bundles", async () => {
      if ("tsconfig.json" in files) {
        await generateTypes(folder);
        expect(tsc(folder, "-p", "tsconfig.json")).toBe("");
      }
      const deployed = await run(folder, bin("wrangler"), "deploy", "--dry-run", ...options);
      expect(deployed).toMatchObject({ code: 0, stderr: "" });
    });
  },
);

it.runIf(isFull)(
  "init adds a proxy Worker that limits a project whose main file is build output",
  async () => {
    const built = ".svelte-kit/cloudflare";
    const folder = createProject("init/kit", {
      "wrangler.jsonc": buildShopConfig({
        main: `${built}/_worker.js`,
        assets: { binding: "ASSETS", directory: built },
      }),
      [`${built}/_worker.js`]: 'export default { fetch: () => new Response("hello from the site") };',
      [`${built}/.assetsignore`]: "_worker.js\n",
    });
    expect(await onecount(folder, "init")).toMatchObject({ code: 0 });
    const limiter = join(folder, "limiter/wrangler.jsonc");
    await expectLimit(limiter, 200, "-c", limiter, "-c", join(folder, "wrangler.jsonc"));
  },
);

it.runIf(isFull)("Wrangler adds the limiter to a SvelteKit build that ran no step of ours", async () => {
  const built = ".svelte-kit/cloudflare";
  const folder = createProject("init/kit-wrapped", {
    "package.json": '{ "devDependencies": { "@sveltejs/adapter-cloudflare": "7" } }',
    "wrangler.jsonc": buildShopConfig({ main: `${built}/_worker.js`, assets: { directory: built } }),
    [`${built}/_worker.js`]: 'export default { fetch: () => new Response("hello from the site") };',
    [`${built}/.assetsignore`]: "_worker.js\n",
  });
  expect(await onecount(folder, "init")).toMatchObject({ code: 0 });
  await expectLimit(join(folder, "wrangler.jsonc"), 200);
});

const HANDLER = "export default { fetch: (request: Request) => new Response(request.url) };\n";

/** Projects for which `init` creates a new main file, and the path of that file. */
const WRAPPED_PROJECTS = {
  "a package's entry": [
    {
      "package.json": '{ "dependencies": { "framework": "1" } }',
      "wrangler.jsonc": buildShopConfig({ main: "framework/server-entry" }),
      "node_modules/framework/package.json": '{ "name": "framework", "exports": { "./*": "./*.ts" } }',
      "node_modules/framework/server-entry.ts": HANDLER,
      "src/pages.ts": "export const pages = 1;\n",
    },
    "src/worker.ts",
  ],
  "a main file that tests import in Node": [
    {
      "src/index.test.ts": 'import "./index";\n',
      "wrangler.jsonc": buildShopConfig({ main: "src/index.ts" }),
      "src/index.ts": HANDLER,
    },
    "src/worker.ts",
  ],
  "static files": [
    {
      "wrangler.jsonc": buildShopConfig({ assets: { directory: "./public" } }),
      "src/page.ts": "export {};\n",
      ...PAGE,
    },
    "src/worker.ts",
  ],
} as const;

it.runIf(isFull).each(Object.entries(WRAPPED_PROJECTS))(
  "a TypeScript project compiles after init creates a main file that wraps %s",
  async (name, [files, main]) => {
    const strict = TSCONFIG.replace('"skipLibCheck":true', '"skipLibCheck":false');
    const folder = createProject(`init/around/${name.replaceAll(/\W/g, "-")}`, {
      ...files,
      "tsconfig.json": strict,
    });
    const { code, stderr } = await onecount(folder, "init");
    expect({ code, stderr }).toEqual({
      code: 0,
      stderr: expect.stringMatching(/^.*: (?:npx wrangler types|npm run cf-typegen)\n$/),
    });
    await generateTypes(folder);
    expect(tsc(folder, "-p", "tsconfig.json")).toBe("");
    expect(readFileSync(join(folder, main), "utf8")).toContain("limiter.protect(");
  },
);

it.runIf(isFull)("the tests of Cloudflare's Hello World template still pass after init", async () => {
  const folder = createProject("init/tested", HELLO);
  const plugin = join(folder, "node_modules/@cloudflare/vitest-plugin");
  mkdirSync(dirname(plugin), { recursive: true });
  symlinkSync(join(ROOT, "node_modules/@cloudflare/vitest-pool-workers"), plugin);
  expect(await onecount(folder, "init", "--no-verify")).toMatchObject({ code: 0 });
  const tested = await run(folder, bin("vitest"), "run");
  expect(tested).toMatchObject({ code: 0, stdout: expect.stringMatching(/Tests +2 passed \(2\)/) });
});

/** Tests docs/guides/frameworks.md without installing the frameworks. `npm run frameworks` tests it with them. */

import { cpSync, existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { isFull } from "../length.ts";
import { extractFiles, findSectionBlocks, QUICK_START, readRepositoryFile } from "./docs.ts";
import { bin, createProject, getStatuses, onecount, ROOT, startDevServer } from "./tools.ts";

const PAGE = readRepositoryFile("docs/guides/frameworks.md");

/** For each template: the start of its row in the guide's table, text in that row, and the files that `onecount init` changes. */
const TEMPLATES = {
  "hono-vite": ["Plain Worker or Hono", "your main file", ["src/index.ts", "wrangler.jsonc"]],
  "react-router": ["React Router", "`workers/app.ts`", ["workers/app.ts", "wrangler.jsonc"]],
  "tanstack-start": ["TanStack Start", "`src/worker.ts`", ["src/worker.ts", "wrangler.jsonc"]],
  astro: ["Astro with", "`src/worker.ts`, and the `wrangler.jsonc`", ["src/worker.ts", "wrangler.jsonc"]],
  sveltekit: [
    "SvelteKit, Nuxt",
    "`worker.js`",
    ["src/lib/server/limiter.ts", "worker.js", "wrangler.jsonc", "wrap-worker.mjs"],
  ],
} as const;

const readIfExists = (file: string): string | undefined =>
  existsSync(file) ? readFileSync(file, "utf8") : undefined;

it.each(Object.entries(TEMPLATES))(
  "init changes the files, and prints the start command, that the guide lists for %s",
  async (name, [line, expectedText, files]) => {
    const [, row = ""] = PAGE.split(`\n| ${line}`);
    const [tableRow] = row.split("\n");
    expect(tableRow).toContain(expectedText);

    const template = join(ROOT, "test/package/templates", name);
    const folder = createProject(`frameworks/${name}`, {});
    cpSync(template, folder, { recursive: true });
    const result = await onecount(folder, "init");
    expect(result).toMatchObject({ code: 0 });
    const changedFiles = readdirSync(folder, { recursive: true, encoding: "utf8" })
      .filter((file) => statSync(join(folder, file)).isFile() && file !== ".gitignore")
      .filter((file) => readIfExists(join(folder, file)) !== readIfExists(join(template, file)));
    expect(changedFiles.sort()).toEqual(files);
    const [, start] = /run (`.+?`)/.exec(result.stdout) ?? [];
    expect(tableRow).toContain(start);
  },
);

it("the guide names --service for Astro 5, which gets a proxy", () => {
  expect(PAGE).toMatch(/^\| Astro 5.*`--service`/m);
});

// test/cluster/multiple-workers.test.ts covers shared Durable Objects without Wrangler.
it.runIf(isFull)("two Workers share their counters when they are configured as the guide shows", async () => {
  const [binding] = findSectionBlocks(PAGE, "Share counters between Workers");
  const { "src/index.ts": main = "" } = extractFiles(QUICK_START);
  const buildToml = (name: string, objects: string): string =>
    `name = "${name}"\nmain = "src/index.ts"\ncompatibility_date = "2026-01-01"\n${objects}
[vars.RULES.home]\nmatch = { path = "/" }\nlimit = 5\nwindow = "1h"\n`;
  const shop = createProject("frameworks/shop", {
    "src/index.ts": main,
    "wrangler.toml": buildToml("shop", '[exports.KeyOwner]\ntype = "durable-object"\nstorage = "sqlite"\n'),
  });
  const blog = createProject("frameworks/blog", {
    "src/index.ts": main.replace(/^export \{.*\n/m, ""),
    "wrangler.toml": buildToml("blog", binding?.code ?? ""),
  });
  // The Workers find each other through a private dev registry, because other tests also have a Worker named "shop".
  const registry = `WRANGLER_REGISTRY_PATH=${join(shop, "registry")}`;
  const statuses: number[] = [];
  for (const folder of [shop, blog]) {
    const worker = await startDevServer(folder, "env", registry, bin("wrangler"), "dev");
    onTestFinished(worker.stop);
    statuses.push(...(await getStatuses(4, worker.url)));
  }
  expect(statuses).toEqual([200, 200, 200, 200, 200, 429, 429, 429]);
});

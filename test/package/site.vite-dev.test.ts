/** SvelteKit's `vite dev` runs the limiter's module in Node, and again after each edit. The package itself is loaded once. */
import { expect, it } from "vitest";
import { createProject, run } from "./tools.ts";

const VITE = import.meta.resolve("vite");

/** Edits the limit more often than the package caches limiters. Prints each limit, and one client's remaining quota. */
const renderScript = (entry: string): string => `import { writeFileSync } from "node:fs";
import { createServer } from ${JSON.stringify(VITE)};

const server = { middlewareMode: true, ws: false, watch: null };
const vite = await createServer({ configFile: false, logLevel: "error", ssr: { external: ["onecount"] }, server });
for (let limit = 1; limit <= 20; limit += 1) {
  writeFileSync("limiter.js", \`import { createLimiter } from "${entry}";
    export const limiter = createLimiter({ rules: { login: { match: false, limit: \${limit}, window: "15m" } } });\`);
  vite.moduleGraph.invalidateAll();
  const { limiter } = await vite.ssrLoadModule("/limiter.js");
  const result = await limiter.limit("login", "ann");
  console.log(result.limit, result.remaining);
}
await vite.close();
process.exit();`;

const editLimits = (entry: string) =>
  run(createProject(`vite dev/${entry}`, { "edit.mjs": renderScript(entry) }), process.execPath, "edit.mjs");

it("an edited limit applies, keeps its counters, and logs nothing", async () => {
  const { stdout, stderr } = await editLimits("onecount/site");
  expect(stdout).toBe(Array.from({ length: 20 }, (_, index) => `${index + 1} 0\n`).join(""));
  expect(stderr.trim().split("\n")).toEqual([expect.stringContaining("counters are in the memory")]);
});

it("different rules of one name are still reported if the entry allows several limiters", async () => {
  expect((await editLimits("onecount/core")).stderr).toContain("bad-config");
});

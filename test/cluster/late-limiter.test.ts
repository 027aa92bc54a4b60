/**
 * A module that a handler imports runs under the restrictions of startup, but after the deployment has succeeded. An invalid
 * rule in RULES must not throw there.
 */
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { expect, it, onTestFinished } from "vitest";
import { LATEST_FEATURES } from "../../cli/config/wrangler-version.ts";
import { bundle } from "../../loadtest/cluster/bundle.ts";

const CORE = JSON.stringify(fileURLToPath(new URL("../../presets/core.ts", import.meta.url)));

const MAIN = `
  export { KeyOwner } from "./onecount.js";
  export default { fetch: async (...args) => (await import("./site.js")).default.fetch(...args) };`;
const SITE = `
  import { createLimiter } from "./onecount.js";
  export default createLimiter().protect(() => new Response("Hello"));`;
const RULES = { site: { match: { path: "/**" }, limit: 2, window: "1h", blok_for: "1h" } };

it("a misspelled rule is logged and counted locally if a handler imports the limiter's module", async () => {
  const folder = await mkdtemp(join(tmpdir(), "onecount-late-"));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  await writeFile(join(folder, "entry.ts"), `export { createLimiter, KeyOwner } from ${CORE};`);
  await bundle({ onecount: join(folder, "entry.ts") }, folder);

  const onecount = await readFile(join(folder, "onecount.js"), "utf8");
  const sources = Object.entries({ "/main.js": MAIN, "/site.js": SITE, "/onecount.js": onecount });
  const logs: string[] = [];
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      cf: false,
      handleStructuredLogs: ({ message }) => void logs.push(message),
      compatibilityDate: LATEST_FEATURES.compatibilityDate,
      modulesRoot: "/",
      modules: sources.map(([path, contents]) => ({ type: "ESModule", path, contents })),
      bindings: { RULES },
      durableObjects: { KEY_OWNER: { className: "KeyOwner", useSQLite: true } },
    }),
  );
  onTestFinished(() => miniflare.dispose());

  const send = async (): Promise<number> => (await miniflare.dispatchFetch("http://localhost/")).status;
  expect([await send(), await send(), await send()]).toEqual([200, 200, 429]);
  await expect.poll(() => logs.join()).toMatch(/bad-config.*blok_for/);
});

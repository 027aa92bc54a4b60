/** A Worker without KEY_SECRET logs `weak-secret` wherever it is deployed, and not in a development server. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { runShell } from "./init-output.ts";
import { bin, buildConfig, createProject, type DevServer, startDevServer } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

/** @param options further options of the limiter */
const renderWorker = (options = ""): string => `import { createLimiter } from "onecount/core";
import { exports } from "cloudflare:workers";
export { KeyOwner } from "onecount/core";
const limiter = createLimiter({ rules: { api: { match: false, limit: 5, window: "1m" } }, ${options} });
export default {
  async fetch() {
    const { success } = await limiter.limit("api", "ann");
    console.warn("The request is decided.");
    return Response.json(success);
  },
};`;

/** Unlike the local runtime's, this namespace accepts a jurisdiction, as on Cloudflare. */
const ON_CLOUDFLARE = `env: {
  KEY_OWNER: { jurisdiction() {}, getByName: (...args) => exports.KeyOwner.getByName(...args) },
}`;

const createWorker = (name: string, code: string): string =>
  createProject(`missing secret/${name}`, {
    "wrangler.jsonc": buildConfig("shop", {}),
    "src/index.ts": code,
  });

async function readLog(server: DevServer): Promise<string> {
  onTestFinished(server.stop);
  expect(await (await fetch(server.url)).json()).toBe(true);
  await expect.poll(server.printed, { timeout: 60_000 }).toContain("The request is decided.");
  return server.printed();
}

it("wrangler dev does not log it", async () => {
  const folder = createWorker("dev", renderWorker());
  const server = await startDevServer(folder, bin("wrangler"), "dev");
  expect(await readLog(server)).not.toContain("weak-secret");
});

it.each([
  { place: "on the user's own servers", variable: "", options: "" },
  {
    place: "on Cloudflare with NODE_ENV=development",
    variable: "NODE_ENV=development",
    options: ON_CLOUDFLARE,
  },
])("a deployment $place logs it", async ({ place, variable, options }) => {
  const folder = createWorker(place, renderWorker(options));
  await runShell(folder, `${variable} ${bin("wrangler")} deploy --dry-run --outdir out`);
  const deployed = createWorker(`${place} deployed`, readFileSync(join(folder, "out/index.js"), "utf8"));
  expect(await readLog(await startInWorkerd(deployed))).toContain("KEY_SECRET is not set");
});

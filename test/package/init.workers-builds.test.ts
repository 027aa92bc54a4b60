/** The printed deployment, with the variables of Workers Builds and a mock of Cloudflare's API. */
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { expectSafeDeployment } from "./printed-deployment.ts";
import { bin, createProject, onecount } from "./tools.ts";

const CONFIGS = {
  "wrangler.jsonc": '{ "name": "shop", "main": "index.js", "compatibility_date": "2026-10-06" }',
  "wrangler.toml": 'name = "shop"\nmain = "index.js"\ncompatibility_date = "2026-10-06"\n',
};

it.each([
  ["--service", "wrangler.jsonc"],
  ["--proxy", "wrangler.toml"],
  ["--separate-objects", "wrangler.jsonc"],
] as const)("the second Worker of init %s in %s never replaces the application", async (flag, file) => {
  const folder = createProject(`builds/${flag.slice(2)}`, {
    "package.json": '{ "type": "module" }',
    [file]: CONFIGS[file],
    "index.js": 'export default { fetch: () => new Response("hello") };\n',
  });
  mkdirSync(join(folder, "node_modules/.bin"), { recursive: true });
  symlinkSync(bin("wrangler"), join(folder, "node_modules/.bin/wrangler"));
  const { code, stdout } = await onecount(folder, "init", flag, "--no-verify");
  expect(code).toBe(0);
  await expectSafeDeployment(folder, stdout, "shop");
});

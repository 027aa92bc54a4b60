import { beforeEach, expect, it } from "vitest";
import { enterProject, write } from "../../temp-project.ts";
import { init } from "./run-init.ts";

beforeEach(enterProject);

const POOL = "@cloudflare/vitest-pool-workers";
const LINE = 'setupFiles: ["onecount/testing"],';

it.each([
  ["^0.12.4", {}, true],
  ["catalog:", { [`node_modules/${POOL}/package.json`]: { version: "0.9.1" } }, true],
  ["^0.12.4", { "vitest.config.mts": `export default { test: { ${LINE} } };` }, false],
  ["^0.13.0", {}, false],
  ["latest", {}, false],
  [undefined, {}, false],
])("with the Vitest pool %s and %j, init prints the line of setup: %s", async (range, files, isPrinted) => {
  write({
    "package.json": { devDependencies: { [POOL]: range } },
    "wrangler.json": { name: "shop", main: "index.js", compatibility_date: "2026-01-01" },
    "index.js": "export default { fetch() {} };",
    ...files,
  });
  const { status, stderr } = await init("--dry-run");
  expect([status, stderr.includes(LINE)]).toEqual([0, isPrinted]);
});

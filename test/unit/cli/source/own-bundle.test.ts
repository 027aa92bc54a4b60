/** `check` and `init` in a project whose `main` is the output of its own build. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { beforeEach, expect, it } from "vitest";
import { ROOT } from "../../../../scripts/entries.ts";
import { enterProject, write } from "../../temp-project.ts";
import { check } from "../check/run-check.ts";
import { init } from "../init/run-init.ts";

beforeEach(enterProject);

const SOURCE = `
  import { createLimiter } from "onecount/core";
  export { KeyOwner } from "onecount/core";
  const limiter = createLimiter({ rules: { posts: { match: false, limit: 10, window: "1m" } } });
  export default { fetch: async (request) => Response.json(await limiter.limit("posts", request)) };`;

const WORKER = { name: "app", main: "worker.js", compatibility_date: "2026-12-01" };
const LIMITED = { ...WORKER, exports: { KeyOwner: { type: "durable-object", storage: "sqlite" } } };
const MANIFEST = { scripts: { build: "esbuild src/index.js --bundle --outfile=./worker.js" } };
const UNREAD = "rules in code were not checked, because worker.js is the output of a build";

it("both commands say that they cannot read a bundle that includes the package", async () => {
  write({ "package.json": {}, "wrangler.json": LIMITED, "src/index.js": SOURCE });
  await build({
    entryPoints: ["src/index.js"],
    absWorkingDir: process.cwd(),
    outfile: "worker.js",
    bundle: true,
    minify: true,
    format: "esm",
    external: ["cloudflare:*"],
    alias: { "onecount/core": join(ROOT, "presets/core.ts") },
  });

  expect(check()).toMatchObject({ status: 0, stdout: expect.stringContaining(UNREAD) });
  expect(await init("--no-verify")).toMatchObject({
    status: 1,
    stderr: expect.stringContaining("worker.js is the output of a build that already includes Onecount"),
  });
});

it("a bundle that is not built yet fails `check --strict` only without RULES", () => {
  const files = { "package.json": MANIFEST, "wrangler.json": LIMITED, "src/index.js": SOURCE };
  expect(check(files)).toMatchObject({ status: 0, stdout: expect.stringContaining(UNREAD) });
  expect(check(files, "--strict").status).toBe(1);

  const RULES = { posts: { limit: 50 }, all: { match: { path: "/**" }, limit: 100, window: "1m" } };
  expect(check({ "wrangler.json": { ...LIMITED, vars: { RULES } } }, "--strict")).toMatchObject({
    status: 0,
    stdout: expect.stringContaining(UNREAD),
  });
});

it.each([
  { "package.json": MANIFEST },
  {
    "package.json": {},
    "build.mjs": 'await build({ entryPoints: ["src/index.js"], outfile: "worker.js" });',
  },
])("`init` puts a proxy in front of a bundle without the package, which %j writes", async (files) => {
  const bundle = 'var a = { fetch: () => new Response("Hello") };\nexport { a as default };\n';
  write({ ...files, "wrangler.json": WORKER, "worker.js": bundle });
  expect((await init("--no-verify")).stderr).toContain("because worker.js is generated");
  expect(readFileSync("worker.js", "utf8")).toBe(bundle);
});

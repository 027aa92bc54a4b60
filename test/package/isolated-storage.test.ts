/** Adds the limiter to a project whose tests run on `@cloudflare/vitest-pool-workers` 0.12, with isolated storage. */
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, inject, it } from "vitest";
import { onecount, ROOT, replaceInFile, run } from "./tools.ts";

const TIMEOUT_MS = 900_000;

const folder = mkdtempSync(join(tmpdir(), "onecount-isolated-storage-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }), TIMEOUT_MS);

it("an existing suite passes with the line that init prints", { timeout: TIMEOUT_MS }, async () => {
  cpSync(join(ROOT, "test/package/templates/isolated-storage"), folder, { recursive: true });
  cpSync(join(ROOT, "test/package/templates/test-api/past-date.js"), join(folder, "past-date.js"));
  const flags = ["--no-audit", "--ignore-scripts", "--prefer-offline"];
  expect(await run(folder, "npm", "install", ...flags, inject("tarball"))).toMatchObject({ code: 0 });
  const { stderr } = await onecount(folder, "init", "--no-verify");
  const [line] = /setupFiles: .*/.exec(stderr) ?? [];
  expect(line, stderr).toBeDefined();
  replaceInFile(join(folder, "vitest.config.js"), "test: {", `test: { ${line}`);
  // `init` has wrapped the handler in a new module. Direct calls should reach the limiter too.
  replaceInFile(join(folder, "suite.js"), "./index.js", "./worker.js");
  // With a long window and a long deadline, a slow machine neither ends the window nor looks like an outage.
  replaceInFile(join(folder, "wrangler.toml"), 'window = "1m"', 'window = "1h"\ndeadline = "10s"');
  const tested = await run(folder, join(folder, "node_modules/.bin/vitest"), "run");
  expect(tested, tested.stderr).toMatchObject({ code: 0, stdout: expect.stringContaining("9 passed (9)") });
});

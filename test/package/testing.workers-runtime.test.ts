/** Runs further tests with the testing guide's setup for the Workers runtime. */
import { join } from "node:path";
import { expect, it } from "vitest";
import { readRepositoryFile } from "./docs.ts";
import { createTestingGuideProject } from "./testing-guide-project.ts";
import { bin, replaceInFile, run } from "./tools.ts";

const SHADOW_TEST = `import { createLimiter } from "onecount/core";
  import { expect, it } from "vitest";
  const limiter = createLimiter({ rules: { login: { match: false, limit: 1, window: "1h", deadline: "10s" } } });
  it("rejects", async () => {
    for (const success of [true, false]) expect(await limiter.limit("login", "ann")).toMatchObject({ success });
  });`;

it("tests can set the clock to the past, and enforce a rule in code that is in shadow mode", async () => {
  const folder = createTestingGuideProject("testing-past-date", {
    "test/shadow.extra.test.js": SHADOW_TEST,
    "test/past-date.extra.test.js": readRepositoryFile("test/package/templates/test-api/past-date.js"),
  });
  replaceInFile(join(folder, "wrangler.jsonc"), '"RULES": {', '"RULES": { "login": { "mode": "shadow" },');
  const flags =
    "--config vitest.workerd.config.ts --reporter=default --testTimeout 60000 --hookTimeout 60000";
  const { code, stdout, stderr } = await run(folder, bin("vitest"), "run", "extra.test", ...flags.split(" "));
  expect(stdout + stderr).toContain("3 passed (3)");
  expect(code).toBe(0);
}, 300_000);

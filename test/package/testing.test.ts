/** Runs the tests of docs/guides/testing.md, and further tests of `onecount/testing`, in a user's project. */
import { join } from "node:path";
import { expect, it } from "vitest";
import { extractFiles, readRepositoryFile } from "./docs.ts";
import { createTestingGuideProject } from "./testing-guide-project.ts";
import { bin, replaceInFile, run } from "./tools.ts";

const readSample = (guide: string, file: string): string =>
  (extractFiles(readRepositoryFile(`docs/guides/${guide}.md`))[file] ?? "").replaceAll(
    "match: false",
    '$&, deadline: "10s"',
  );

it.each([
  ["Node", "vitest.config.ts", "53 passed | 1 skipped (54)"],
  ["workerd", "vitest.workerd.config.ts", "54 passed (54)"],
])(
  "the same test files pass in %s, and log no errors or routine events",
  async (runtime, config, total) => {
    const folder = createTestingGuideProject(`testing-${runtime}`, {
      "test/api.test.js": readRepositoryFile("test/package/templates/test-api/test-api.js"),
      "test/logs.test.js": readRepositoryFile("test/package/templates/test-api/logs.js"),
      "test/recipes.test.js": readRepositoryFile("test/package/templates/test-api/recipes.js"),
      "src/budget.ts": readSample("recipes", "src/budget.ts"),
      "src/delay.ts": readSample("login", "src/delay.ts"),
    });
    // With a long window and a long deadline, a slow machine neither ends the window nor looks like an outage.
    replaceInFile(join(folder, "wrangler.jsonc"), '"window": "1m"', '"window": "1h", "deadline": "10s"');
    // "Going live" puts new rules into shadow mode, and promises that the tests still pass.
    replaceInFile(join(folder, "wrangler.jsonc"), '"window"', '"mode": "shadow", "window"');
    replaceInFile(join(folder, "test/limits.test.ts"), '"2m"', '"2h"');
    replaceInFile(join(folder, "test/outage.test.ts"), '"15m"', '"15m", deadline: "10s"');
    // The further tests need the plug-in for usage records.
    replaceInFile(join(folder, "src/index.ts"), "onecount/core", "onecount");
    const timeouts = ["--testTimeout", "60000", "--hookTimeout", "60000"];
    const tested = await run(
      folder,
      bin("vitest"),
      "run",
      "--config",
      config,
      "--maxWorkers",
      "1",
      "--reporter=default",
      ...timeouts,
    );
    expect(tested).toMatchObject({ code: 0, stdout: expect.stringContaining(total) });
    expect(tested.stdout + tested.stderr).not.toMatch(/limiter-fault|bad-config|this is not Cloudflare/i);
    expect(tested.stdout + tested.stderr).not.toMatch(/"event":"(claim|block|release|audit)"/);
  },
  600_000,
);

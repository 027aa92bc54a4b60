/** Runs the tests of docs/guides/testing.md, and further tests of `onecount/testing`, in a user's project. */
import { join } from "node:path";
import { expect, it } from "vitest";
import { readRepositoryFile } from "./docs.ts";
import { createTestingGuideProject } from "./testing-guide-project.ts";
import { bin, replaceInFile, run } from "./tools.ts";

it.each([
  ["Node", "vitest.config.ts", "42 passed | 1 skipped (43)"],
  ["workerd", "vitest.workerd.config.ts", "43 passed (43)"],
])(
  "the same test files pass in %s, and log no errors",
  async (runtime, config, total) => {
    const folder = createTestingGuideProject(`testing-${runtime}`, {
      "test/api.test.js": readRepositoryFile("test/package/templates/test-api/test-api.js"),
    });
    // With a long window and a long deadline, a slow machine neither ends the window nor looks like an outage.
    replaceInFile(join(folder, "wrangler.jsonc"), '"window": "1m"', '"window": "1h", "deadline": "10s"');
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
      ...timeouts,
    );
    expect(tested).toMatchObject({ code: 0, stdout: expect.stringContaining(total) });
    expect(tested.stdout + tested.stderr).not.toMatch(/limiter-fault|bad-config|this is not Cloudflare/i);
  },
  600_000,
);

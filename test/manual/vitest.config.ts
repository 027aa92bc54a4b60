/** `.ci/before-release manual`. These tests install the latest packages, so their result can change without a commit. */
import { defineConfig } from "vitest/config";
import integrations from "../integrations/vitest.config.ts";

export default defineConfig({
  ...integrations,
  test: {
    ...integrations.test,
    include: ["test/manual/*.test.ts"],
    globalSetup: ["test/package/setup.ts"],
    testTimeout: 600_000,
    hookTimeout: 600_000,
  },
});

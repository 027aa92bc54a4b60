/** `npm run integrations`. These tests need a package registry, so `npm test` does not run them. */
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";

export default defineConfig({
  root: fileURLToPath(new URL("../..", import.meta.url)),
  test: {
    include: ["test/integrations/*.test.ts"],
    globalSetup: ["test/integrations/setup.ts"],
    setupFiles: ["test/keep-alive.ts"],
    experimental: { viteModuleRunner: false, nodeLoader: false },
    env: { X_LOCAL_EXPLORER: "false", X_LOCAL_OBSERVABILITY: "false" },
    // By default, Vitest would leave one core idle.
    maxWorkers: availableParallelism(),
    silent: "passed-only",
    testTimeout: 180_000,
  },
});

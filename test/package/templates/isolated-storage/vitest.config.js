import { defineWorkersConfig } from "@cloudflare/vitest-pool-workers/config";

export default defineWorkersConfig({
  test: {
    include: ["suite.js", "test-api.js", "past-date.js"],
    testTimeout: 60_000,
    hookTimeout: 60_000,
    poolOptions: { workers: { wrangler: { configPath: "./wrangler.toml" } } },
  },
});

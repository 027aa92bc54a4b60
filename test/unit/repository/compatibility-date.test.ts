/** The workerd tests read wrangler.toml, and should run as a new project does. */
import { expect, it } from "vitest";
import { LATEST_FEATURES } from "../../../cli/config/wrangler-version.ts";
import { readWranglerFile } from "../../../loadtest/cluster/wrangler-file.ts";
import { DEFAULT_WRANGLER_FILE } from "../../../simulation/tools/default-config.ts";

it("the repository's Worker has the compatibility date that init writes", () => {
  expect(readWranglerFile(DEFAULT_WRANGLER_FILE).compatibilityDate).toBe(LATEST_FEATURES.compatibilityDate);
});

import { fileURLToPath } from "node:url";
import { findWranglerConfig } from "../../cli/config/wrangler-files.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** The repository's configuration, which a deploy also reads. */
export const DEFAULT_WRANGLER_FILE: string = findWranglerConfig(ROOT) ?? `${ROOT}wrangler.toml`;

import type { Env } from "../../platform/env.ts";
import openApiText from "./openapi-text.json";

/** Returns the OpenAPI document. The repository's wrangler.toml replaces this module with `openapi-asset.ts`. */
export const loadOpenApi = async (_env: Env): Promise<object> => JSON.parse(openApiText);

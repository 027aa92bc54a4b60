/** The isolate half of the API plug-in. */

import type { BuiltInPlugin } from "../../worker/engine/hooks/plugin.ts";
import type { PluginDefinition } from "../../worker/engine/hooks/plugin-hooks.ts";
import type { ServeContext } from "../../worker/http/middleware/middleware.ts";
import { parseTarget } from "../../worker/http/request-attributes.ts";
import { handleApiRequest, isApiPath } from "./api.ts";

function serve(request: Request, context: object): Promise<Response> | undefined {
  const { env, config, background } = context as ServeContext;
  const target = parseTarget(request);
  if (target === undefined || !isApiPath(target, env)) {
    return undefined;
  }
  return handleApiRequest(request, target, env, config, background);
}

const definition: PluginDefinition = { kind: "built-in", name: "api", serve };

/**
 * Serves the HTTP API under `API_PREFIX`, to callers that have `ADMIN_TOKEN`, `VIEW_TOKEN` or `COUNT_TOKEN`.
 * A route that needs another plug-in responds with 501 and names it.
 *
 * @example
 * const limiter = createLimiter({ plugins: [api] });
 */
export const api: BuiltInPlugin = definition;

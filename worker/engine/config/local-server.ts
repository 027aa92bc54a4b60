/** Recognizes a development server on the user's machine. */
import { asNamespace, type WorkerExports } from "../../../coordinator/objects.ts";
import type { Env } from "../../../platform/env.ts";
import { isUnsupportedLocally } from "../../../platform/errors.ts";

declare const process: { readonly env: { readonly NODE_ENV?: string } };

/**
 * True under `wrangler dev` and `vite dev`. Neither sign is enough alone: a self-hosted Worker runs in the same runtime,
 * and `wrangler deploy` also takes NODE_ENV from the shell or from `.env`.
 */
export function isLocalServer(env: Env, exported: WorkerExports | undefined): boolean {
  try {
    // The bundler replaces this expression. If it does not, `process` may be undefined.
    if (process.env.NODE_ENV !== "development") {
      return false;
    }

    // Only Cloudflare's own runtime has jurisdictions. This call contacts no object.
    (env.KEY_OWNER ?? asNamespace<Env["KEY_OWNER"]>(exported?.KeyOwner))?.jurisdiction("eu");
    return false;
  } catch (error) {
    return isUnsupportedLocally(error);
  }
}

/** Hands admitted requests to the origin, and marks them: one that comes back would go round for ever. */

import type { Env } from "../coordinator/env.ts";
import type { HostAndPath } from "../shared/request/url.ts";
import type { Configured } from "./config.ts";

/**
 * Carries the mark of every deployment that handed the request on.
 */
const PASSED_HEADER = "x-onecount-passed";

/**
 * The mark of this deployment. Its objects are what all isolates and versions of a Worker share, and no two Workers: the
 * platform derives their ids from a key that it keeps to itself.
 */
export function markOf({ KEY_OWNER }: Env): string {
  // Without objects each isolate has a mark of its own, and a request may come back to another isolate.
  return KEY_OWNER?.idFromName?.("this deployment").toString() ?? crypto.randomUUID();
}

export const isLoop = (request: Request, { mark }: Configured): boolean =>
  request.headers.get(PASSED_HEADER)?.includes(mark) === true;

/**
 * Whether the Worker has no origin. On these hosts the Worker is the whole site: fetching the
 * request's own URL would call it again.
 */
export const isAlone = ({ hostname }: HostAndPath, env: Env): boolean =>
  env.ORIGIN === undefined &&
  (hostname === "localhost" ||
    hostname === "127.0.0.1" ||
    hostname === "[::1]" ||
    hostname.endsWith(".workers.dev"));

/** Hands the request on: to ORIGIN if bound, else to the request's own URL. */
export function toOrigin(request: Request, env: Env, { mark }: Configured): Promise<Response> {
  const marked = new Request(request);
  marked.headers.append(PASSED_HEADER, mark);
  return env.ORIGIN === undefined ? fetch(marked) : env.ORIGIN.fetch(marked);
}

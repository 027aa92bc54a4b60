/**
 * Forwards allowed requests to the origin. Each is marked, so that a request that comes back cannot loop
 * forever.
 */

import type { Env } from "../platform/env.ts";
import type { HostAndPath } from "../shared/request/url.ts";
import type { ResolvedConfig } from "./config.ts";

/** Carries the mark of every deployment that has forwarded the request. */
const PASSED_HEADER = "x-onecount-passed";

export const isLoop = (request: Request, { originMark }: ResolvedConfig): boolean =>
  request.headers.get(PASSED_HEADER)?.includes(originMark) === true;

/**
 * True if the Worker has no origin. On these hosts the Worker serves the whole site, so fetching the
 * request's own URL would call the Worker again.
 */
export const isStandalone = ({ hostname }: HostAndPath, env: Env): boolean =>
  env.ORIGIN === undefined &&
  (hostname === "localhost" ||
    hostname === "127.0.0.1" ||
    hostname === "[::1]" ||
    hostname.endsWith(".workers.dev"));

/** Forwards the request to ORIGIN if that is bound, and otherwise to the request's own URL. */
export function forwardToOrigin(
  request: Request,
  env: Env,
  { originMark }: ResolvedConfig,
): Promise<Response> {
  const marked = new Request(request);
  marked.headers.append(PASSED_HEADER, originMark);
  return env.ORIGIN === undefined ? fetch(marked) : env.ORIGIN.fetch(marked);
}

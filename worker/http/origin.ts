/**
 * Forwards allowed requests to the origin. Each is marked, so that a request that comes back cannot loop
 * forever.
 */

import type { Env } from "../../platform/env.ts";
import type { HostAndPath } from "../../shared/request/url.ts";
import type { ResolvedConfig } from "../engine/config/config.ts";

/** Carries the mark of every deployment that has forwarded the request. */
const PASSED_HEADER = "x-onecount-passed";

const marks = new WeakMap<ResolvedConfig, string>();

/**
 * Returns the mark of this deployment, which is a Durable Object id. All isolates and versions of a Worker
 * get the same id, and no two Workers do, because the platform derives ids from a secret key.
 */
function getDeploymentMark(config: ResolvedConfig): string {
  let mark = marks.get(config);
  if (mark === undefined) {
    // Without Durable Objects each isolate has its own mark, so a request that comes back to another isolate is
    // not detected there.
    mark = config.objects.KEY_OWNER?.idFromName?.("this deployment").toString() ?? crypto.randomUUID();
    marks.set(config, mark);
  }
  return mark;
}

export const isLoop = (request: Request, config: ResolvedConfig): boolean =>
  request.headers.get(PASSED_HEADER)?.includes(getDeploymentMark(config)) === true;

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
export function forwardToOrigin(request: Request, env: Env, config: ResolvedConfig): Promise<Response> {
  const marked = new Request(request);
  marked.headers.append(PASSED_HEADER, getDeploymentMark(config));
  return env.ORIGIN === undefined ? fetch(marked) : env.ORIGIN.fetch(marked);
}

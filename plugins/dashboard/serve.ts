/**
 * Serves the dashboard's static files, which contain no secrets. The dashboard gets its data from the API,
 * which requires a token. The files are served under the API's prefix, so they take no path away from the
 * user's site.
 */

import type { Env } from "../../platform/env.ts";
import { getHotContext } from "../../platform/workers.ts";
import { describeFault } from "../../shared/fault.ts";
import type { HostAndPath } from "../../shared/request/url.ts";
import type { ResolvedConfig } from "../../worker/engine/config/config.ts";
import type { WaitUntilContext } from "../../worker/engine/owners/wait-until.ts";
import { getApiPrefix, handleApiRequest } from "../api/api.ts";
import { hasViewToken } from "../common/metrics-readers.ts";
import { API_HEADERS, PAGE_HEADERS, PREFLIGHT_HEADERS, VITE_DEV_HEADERS } from "./page-headers.ts";

/**
 * The dashboard requires a token and the ASSETS binding. It also requires an API prefix, or it would take a
 * path away from the user's site.
 */
const hasDashboard = (env: Env): env is Env & Required<Pick<Env, "ASSETS">> =>
  env.ASSETS !== undefined && hasViewToken(env) && getApiPrefix(env) !== "";

/** Handles a request to the API or to the dashboard. */
export async function handleDashboardOrApi(
  request: Request,
  url: HostAndPath,
  env: Env,
  config: ResolvedConfig,
  background: WaitUntilContext,
): Promise<Response> {
  const response = await serveDashboard(request, url.pathname, env);
  return response ?? withDashboardCors(await handleApiRequest(request, url, env, config, background), env);
}

/**
 * Serves a dashboard file or a CORS preflight. Returns `undefined` for any other request, or if there is no
 * dashboard.
 */
async function serveDashboard(request: Request, pathname: string, env: Env): Promise<Response | undefined> {
  if (!hasDashboard(env)) {
    return undefined;
  }
  if (request.method === "OPTIONS" && request.headers.has("Access-Control-Request-Method")) {
    return new Response(null, { status: 204, headers: PREFLIGHT_HEADERS });
  }
  const prefix = getApiPrefix(env);
  const subpath = pathname.slice(prefix.length);
  const file = /^\/live(?:\/([\w.-]*))?$/.exec(subpath);
  if (file === null) {
    return undefined;
  }
  if (request.method !== "GET" && request.method !== "HEAD") {
    return undefined;
  }
  const url = new URL(request.url);
  // The dashboard uses relative URLs for its files, so its own URL needs the trailing slash.
  if (file[1] === undefined) {
    return Response.redirect(new URL(`${prefix}/live/`, url).href, 308);
  }
  url.pathname = `/${file[1]}`;
  url.search = "";
  const asset = await fetchAsset(request, url.href, env.ASSETS);
  if (asset === undefined) {
    return undefined;
  }
  const response = new Response(asset.body, asset);
  setHeaders(response, PAGE_HEADERS);
  if (getHotContext() !== undefined) {
    setHeaders(response, VITE_DEV_HEADERS);
  }
  return response;
}

/** Adds the CORS header that lets the dashboard read an API response. */
function withDashboardCors(response: Response, env: Env): Response {
  if (hasDashboard(env)) {
    setHeaders(response, API_HEADERS);
  }
  return response;
}

function setHeaders({ headers }: Response, values: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(values)) {
    headers.set(name, value);
  }
}

async function fetchAsset(
  { method, headers }: Request,
  url: string,
  assets: Fetcher,
): Promise<Response | undefined> {
  const etag = headers.get("If-None-Match");
  try {
    const asset = await assets.fetch(url, { method, ...(etag && { headers: { "If-None-Match": etag } }) });
    if (asset.status === 200 || asset.status === 304) {
      return asset;
    }
    await asset.body?.cancel();
  } catch (error) {
    console.error(JSON.stringify({ event: "page-fault", ...describeFault(error) }));
  }
  return undefined;
}

/**
 * The live page: static files, which hold nothing that is secret. Their figures come over the API, which asks for the
 * token. They are served below the API's prefix, so they take no path from the site.
 */

import type { Env } from "../../coordinator/env.ts";
import type { HostAndPath } from "../../shared/request/url.ts";
import { isSecretBinding } from "../../shared/rules/variable-kinds.ts";
import type { Configured } from "../config.ts";
import type { Background } from "../owners/courier.ts";
import { usable } from "./admin-token.ts";
import { api, apiPrefix } from "./api.ts";
import { API_HEADERS, PAGE_HEADERS, PREFLIGHT_HEADERS } from "./page-headers.ts";

/** There is one with a token set and the files bound. Without a prefix it would take a path from the site. */
const hasPage = (env: Env): env is Env & Required<Pick<Env, "ASSETS">> =>
  env.ASSETS !== undefined &&
  [env.ADMIN_TOKEN, env.VIEW_TOKEN].some((token) => usable(token) !== undefined || isSecretBinding(token)) &&
  apiPrefix(env) !== "";

/** Answers a request for a path of the API's, or of the page's. */
export async function pageOrApi(
  request: Request,
  where: HostAndPath,
  env: Env,
  config: Configured,
  background: Background,
): Promise<Response> {
  const answer = await page(request, where.pathname, env);
  return answer ?? forPage(await api(request, where, env, config, background), env);
}

/** The page's answer to a request of the API's, if there is a page and the request is for it, or asks what it may do. */
async function page(request: Request, pathname: string, env: Env): Promise<Response | undefined> {
  if (!hasPage(env)) return undefined;
  if (request.method === "OPTIONS" && request.headers.has("Access-Control-Request-Method"))
    return new Response(null, { status: 204, headers: PREFLIGHT_HEADERS });
  const prefix = apiPrefix(env);
  const below = pathname.slice(prefix.length);
  const file = /^\/live(?:\/([\w.-]*))?$/.exec(below);
  if (file === null) return undefined;
  if (request.method !== "GET" && request.method !== "HEAD") return undefined;
  const url = new URL(request.url);
  // The page names its files relative to itself.
  if (file[1] === undefined) return Response.redirect(new URL(`${prefix}/live/`, url).href, 308);
  url.pathname = `/${file[1]}`;
  url.search = "";
  const found = await assetOf(request, url.href, env.ASSETS);
  if (found === undefined) return undefined;
  const response = new Response(found.body, found);
  setHeaders(response, PAGE_HEADERS);
  return response;
}

/** The API's answer as the page may read it. */
function forPage(answer: Response, env: Env): Response {
  if (hasPage(env)) setHeaders(answer, API_HEADERS);
  return answer;
}

function setHeaders({ headers }: Response, values: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(values)) headers.set(name, value);
}

async function assetOf(
  { method, headers }: Request,
  url: string,
  assets: Fetcher,
): Promise<Response | undefined> {
  const known = headers.get("If-None-Match");
  try {
    const found = await assets.fetch(url, { method, ...(known && { headers: { "If-None-Match": known } }) });
    if (found.status === 200 || found.status === 304) return found;
    await found.body?.cancel();
  } catch (error) {
    console.error(JSON.stringify({ event: "page-fault", error: String(error) }));
  }
  return undefined;
}

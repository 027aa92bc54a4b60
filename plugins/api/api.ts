/**
 * The HTTP API. It is served under its own path prefix on every host of the Worker. If the request has no
 * valid token, or no token is configured, every path responds as if it did not exist. The routes are in
 * `routes.ts`.
 */

import type { IRequest } from "itty-router";
import type { Env } from "../../platform/env.ts";
import { UNAVAILABLE_RETRY } from "../../shared/isolate/request-decider.ts";
import { getRegion } from "../../shared/places/region.ts";
import { escapeUnsafe, quote } from "../../shared/quote.ts";
import type { HostAndPath } from "../../shared/request/url.ts";
import { NOT_FOUND_MESSAGE } from "../../shared/status.ts";
import { epochMs } from "../../shared/time.ts";
import { BadRequest, MissingPlugin, Unavailable } from "../../worker/calls/limit-request.ts";
import type { ResolvedConfig } from "../../worker/config.ts";
import { getCurrentPop, readLocation } from "../../worker/location.ts";
import type { WaitUntilContext } from "../../worker/owners/wait-until.ts";
import { hasBearerToken, verifyToken } from "./admin-token.ts";
import type { ApiCall } from "./api-call.ts";
import { toUnavailable } from "./faults.ts";
import { TokenGuessThrottle } from "./guesses.ts";
import { LimiterApi } from "./limiter-api.ts";
import { knownRoutes, READ_ONLY_POST_PATHS, router } from "./routes.ts";
import { Tokens } from "./tokens.ts";

/** The API's path prefix, unless API_PREFIX overrides it. */
export const API_PREFIX_DEFAULT = "/_onecount";

let cachedPrefix: { readonly env: Env; readonly prefix: string } | undefined;

/**
 * Returns the API's path prefix, with a leading slash and no trailing slash, or an empty string. It is cached
 * because every request needs it.
 */
export function getApiPrefix(env: Env): string {
  if (cachedPrefix?.env === env) return cachedPrefix.prefix;
  const raw = (env.API_PREFIX ?? API_PREFIX_DEFAULT).trim().replace(/^\/+/, "");
  // Percent-encode characters such as é, as they are in request paths.
  const trimmed = new URL(`https://api/${raw}`).pathname.replace(/^\/+|\/+$/g, "");
  cachedPrefix = { env, prefix: trimmed === "" ? "" : `/${trimmed}` };
  return cachedPrefix.prefix;
}

/** Whether a path belongs to the API. No path under the prefix is forwarded to the origin. */
export function isApiPath({ pathname }: HostAndPath, env: Env): boolean {
  const prefix = getApiPrefix(env);
  if (prefix === "") return pathname.startsWith("/v1/") || ["/healthz", "/metrics"].includes(pathname);
  return (
    pathname.startsWith(prefix) && (pathname.length === prefix.length || pathname[prefix.length] === "/")
  );
}

interface AuthState {
  readonly tokens: Tokens;
  readonly guesses: TokenGuessThrottle;
}

const authStates = new WeakMap<ResolvedConfig, AuthState>();

function getAuthState(config: ResolvedConfig): AuthState {
  const state = authStates.get(config) ?? { tokens: new Tokens(), guesses: new TokenGuessThrottle(config) };
  authStates.set(config, state);
  return state;
}

/** Handles any request to the API. Never throws. */
export async function handleApiRequest(
  request: Request,
  url: HostAndPath,
  bindings: Env,
  config: ResolvedConfig,
  background: WaitUntilContext,
): Promise<Response> {
  if (!hasBearerToken(request)) return notFound();
  const { tokens, guesses } = getAuthState(config);
  const [adminToken, viewToken] = await Promise.all([
    tokens.read(bindings, "ADMIN_TOKEN"),
    tokens.read(bindings, "VIEW_TOKEN"),
  ]);
  const admin = await verifyToken(request, adminToken.value);
  const by = admin ?? (await verifyToken(request, viewToken.value));
  if (by === undefined) {
    await guesses.count(request, url, background);
    // A 404 would tell a caller with the right token that it is wrong.
    return adminToken.hasFailed || viewToken.hasFailed
      ? toErrorResponse(
          new Unavailable("the token could not be checked, so nothing was done; the log says why"),
        )
      : notFound();
  }
  if (!config.ok) return buildProblemResponse(503, config.problems.join("; "));
  // An isolate that serves only API calls must also receive announcements of blocks.
  config.limiter.keepHubConnected(request, epochMs(Date.now()), background);
  const { continent, longitude } = readLocation(request);
  const region = getRegion(continent, longitude);
  const env = { ...bindings, ...config.objects };
  const api = new LimiterApi(config.limiter, env, background, region, request);
  const path = url.pathname.slice(getApiPrefix(bindings).length);
  const mayChange = admin !== undefined;
  if (!mayChange && request.method !== "GET" && !READ_ONLY_POST_PATHS.test(path))
    return buildProblemResponse(403, "found VIEW_TOKEN, which only looks; allowed is ADMIN_TOKEN");
  try {
    const result: unknown = await router.fetch(toRouterRequest(request, path), {
      api,
      config,
      by,
      mayChange,
      pop: getCurrentPop(request),
      region,
      env,
      background,
    } satisfies ApiCall);
    if (result === undefined) return unknownRoute(request.method, path);
    return withNoStore(result instanceof Response ? result : toJsonResponse(result));
  } catch (error) {
    return toErrorResponse(error);
  }
}

/**
 * Escapes invisible and directional characters in the JSON. They could make one key look like another on
 * screen.
 */
const toJsonResponse = (result: unknown): Response =>
  new Response(escapeUnsafe(JSON.stringify(result)), { headers: { "Content-Type": "application/json" } });

/** Copies the request for the router and the handlers, without the prefix. The router mutates the copy. */
const toRouterRequest = ({ method, url, body }: Request, path: string): IRequest =>
  ({ method, url: `https://api${path}${new URL(url).search}`, body }) as unknown as IRequest;

function toErrorResponse(error: unknown): Response {
  if (error instanceof MissingPlugin) return buildProblemResponse(501, error.message);
  if (error instanceof BadRequest)
    return buildProblemResponse(error.code === "unknown-rule" ? 404 : 400, error.message);
  const { message, repeatable } = toUnavailable(error);
  // Many HTTP libraries retry by themselves when they see Retry-After.
  if (!repeatable) return buildProblemResponse(503, message, { repeatable });
  const response = buildProblemResponse(503, message);
  response.headers.set("Retry-After", String(Math.ceil(UNAVAILABLE_RETRY / 1_000)));
  return response;
}

const TITLES: Readonly<Record<number, string>> = {
  400: "Bad Request",
  403: "Forbidden",
  404: "Not Found",
  501: "Not Implemented",
  503: "Service Unavailable",
};

const buildProblemResponse = (status: number, detail: string, fields?: object): Response =>
  withNoStore(
    Response.json(
      { type: "about:blank", title: TITLES[status], status, detail, ...fields },
      { status, headers: { "Content-Type": "application/problem+json" } },
    ),
  );

/** A caller without a valid token gets this response on every path. */
const notFound = (): Response => buildProblemResponse(404, NOT_FOUND_MESSAGE);

const unknownRoute = (method: string, path: string): Response =>
  buildProblemResponse(404, `found ${method} ${quote(path)}; there is ${knownRoutes.join(", ")}`);

function withNoStore(response: Response): Response {
  response.headers.set("Cache-Control", "no-store");
  return response;
}

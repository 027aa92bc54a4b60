/**
 * The HTTP API. It is served under its own path prefix on every host of the Worker. If the request has no
 * valid token, or no token is configured, every path responds as if it did not exist. The routes are in
 * `operations.ts`.
 */

import type { IRequest } from "itty-router";
import type { Env } from "../../platform/env.ts";
import { getRegion } from "../../shared/places/region.ts";
import { escapeUnsafe, quote } from "../../shared/quote.ts";
import type { HostAndPath } from "../../shared/request/url.ts";
import { API_TOKEN_NAMES } from "../../shared/rules/variables/variable-table.ts";
import { epochMs } from "../../shared/time.ts";
import { replaceUnlimited } from "../../shared/unlimited.ts";
import type { ResolvedConfig } from "../../worker/engine/config/config.ts";
import { Unavailable } from "../../worker/engine/errors.ts";
import { getCurrentPop, readLocation } from "../../worker/engine/location.ts";
import type { WaitUntilContext } from "../../worker/engine/owners/wait-until.ts";
import { loadWorkerRules } from "../../worker/setup/worker-rules.ts";
import type { ApiCall } from "./api-call.ts";
import { hasBearerToken, verifyToken } from "./auth/admin-token.ts";
import { TokenGuessThrottle } from "./auth/guesses.ts";
import type { TokenKind } from "./auth/permissions.ts";
import { Tokens } from "./auth/tokens.ts";
import { buildNotFoundResponse, buildProblemResponse, toErrorResponse } from "./http/problems.ts";
import { LimiterApi } from "./limiter-api.ts";
import { knownRoutes, router } from "./routes.ts";

/** The API's path prefix, unless API_PREFIX overrides it. */
export const API_PREFIX_DEFAULT = "/_onecount";

let cachedPrefix: { readonly env: Env; readonly prefix: string } | undefined;

/**
 * Returns the API's path prefix, with a leading slash and no trailing slash, or an empty string. It is cached
 * because every request needs it.
 */
export function getApiPrefix(env: Env): string {
  if (cachedPrefix?.env === env) {
    return cachedPrefix.prefix;
  }
  const raw = (env.API_PREFIX ?? API_PREFIX_DEFAULT).trim().replace(/^\/+/, "");
  // Percent-encode characters such as é, as they are in request paths.
  const trimmed = new URL(`https://api/${raw}`).pathname.replace(/^\/+|\/+$/g, "");
  cachedPrefix = { env, prefix: trimmed === "" ? "" : `/${trimmed}` };
  return cachedPrefix.prefix;
}

/** Whether a path belongs to the API. No path under the prefix is forwarded to the origin. */
export function isApiPath({ pathname }: HostAndPath, env: Env): boolean {
  const prefix = getApiPrefix(env);
  if (prefix === "") {
    return pathname.startsWith("/v1/") || ["/healthz", "/metrics"].includes(pathname);
  }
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
  if (!hasBearerToken(request)) {
    return buildNotFoundResponse();
  }
  const { tokens, guesses } = getAuthState(config);
  const configured = await tokens.readAll(bindings);
  const match = await verifyToken(request, ...configured.map(({ value }) => value));
  if (match === undefined) {
    await guesses.count(request, url, background);
    // A 404 would tell a caller with the right token that it is wrong.
    return configured.some(({ hasFailed }) => hasFailed)
      ? toErrorResponse(
          new Unavailable("the token could not be checked, so nothing was done; see the Worker's log"),
        )
      : buildNotFoundResponse();
  }
  const prefix = getApiPrefix(bindings);
  const path = url.pathname.slice(prefix.length);
  // Only `limit` has a result without the Durable Objects.
  const followsOnFailure = path === "/v1/limit";
  if (!config.ok || (config.outage !== undefined && !followsOnFailure)) {
    return buildProblemResponse("bad-config", config.problems.join("; "));
  }
  // An isolate that serves only API calls must also receive announcements of blocks.
  config.limiter.keepHubConnected(request, epochMs(Date.now()), background);
  const { continent, longitude } = readLocation(request);
  const region = getRegion(continent, longitude);
  const env = { ...bindings, ...config.objects };
  try {
    const rules = await loadWorkerRules(config, background, request, followsOnFailure);
    const api = new LimiterApi(rules, env, background, region, match.id, request);
    const result: unknown = await router.fetch(toRouterRequest(request, path), {
      api,
      config,
      by: match.id,
      token: API_TOKEN_NAMES[match.index]?.replace("_NEXT", "") as TokenKind,
      prefix,
      pop: getCurrentPop(request),
      region,
      env,
      background,
    } satisfies ApiCall);
    if (result === undefined) {
      return unknownRoute(request.method, path);
    }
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
  new Response(escapeUnsafe(JSON.stringify(result, replaceUnlimited)), {
    headers: { "Content-Type": "application/json" },
  });

/** Copies the request for the router and the handlers, without the prefix. The router mutates the copy. */
const toRouterRequest = ({ method, url, headers, body }: Request, path: string): IRequest =>
  ({ method, url: `https://api${path}${new URL(url).search}`, headers, body }) as unknown as IRequest;

const unknownRoute = (method: string, path: string): Response =>
  buildProblemResponse(
    "unknown-route",
    `unknown route ${method} ${quote(path)}; the routes are ${knownRoutes.join(", ")}`,
  );

function withNoStore(response: Response): Response {
  response.headers.set("Cache-Control", "no-store");
  return response;
}

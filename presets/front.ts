/**
 * The request handler of the deployable Worker, which runs in front of an origin. It serves the API and the
 * dashboard, and rate-limits every other request.
 */
import type { Env } from "../platform/env.ts";
import { isApiPath } from "../plugins/api/api.ts";
import { handleDashboardOrApi } from "../plugins/dashboard/serve.ts";
import type { HostAndPath } from "../shared/request/url.ts";
import { epochMs } from "../shared/time.ts";
import type { ResolvedConfig } from "../worker/config.ts";
import { getCurrentPop } from "../worker/location.ts";
import { forwardToOrigin, isLoop, isStandalone } from "../worker/origin.ts";
import type { WaitUntilContext } from "../worker/owners/wait-until.ts";
import { parseForwardableTarget } from "../worker/request-attributes.ts";
import { RequestContext } from "../worker/request-context.ts";
import { addRateLimitHeaders, buildBadUrlResponse, needsRateLimitHeaders } from "../worker/response.ts";
import { getResponseInit } from "../worker/response-init.ts";
import { settleResponse } from "../worker/settle.ts";

/** Routes a request to the API, the dashboard or the limiter. Returns a promise only if it has to wait. */
export function handleRequest(
  request: Request,
  env: Env,
  ctx: WaitUntilContext,
  config: ResolvedConfig,
): Response | Promise<Response> {
  const target = parseForwardableTarget(request);
  if (target === undefined) return buildBadUrlResponse();
  if (isApiPath(target, env)) return handleDashboardOrApi(request, target, env, config, ctx);
  const standaloneTarget = isStandalone(target, env) ? target : undefined;
  // A Worker without an origin forwards nothing, so no request can loop.
  if (standaloneTarget === undefined && isLoop(request, config))
    return new Response("loop detected: the Worker received the request that it forwarded\n", {
      status: 508,
    });
  const requestContext = new RequestContext(request, env, config, ctx);
  const rejection = requestContext.enter(target);
  return rejection instanceof Promise
    ? respondAsync(requestContext, rejection, standaloneTarget)
    : respond(requestContext, rejection, standaloneTarget);
}

// These are separate functions because a closure in `handleRequest` would allocate its scope for every
// request.

async function respondAsync(
  requestContext: RequestContext,
  rejection: Promise<Response | undefined>,
  standaloneTarget: HostAndPath | undefined,
): Promise<Response> {
  return respond(requestContext, await rejection, standaloneTarget);
}

/** @param standaloneTarget the request's host and path, if there is no origin to forward it to */
const respond = (
  requestContext: RequestContext,
  rejection: Response | undefined,
  standaloneTarget: HostAndPath | undefined,
): Response | Promise<Response> =>
  rejection ??
  (standaloneTarget === undefined
    ? fetchFromOrigin(requestContext)
    : buildStandaloneResponse(requestContext, standaloneTarget));

const fetchFromOrigin = (requestContext: RequestContext): Promise<Response> =>
  requestContext.runHandler((request) => forwardToOrigin(request, requestContext.env, requestContext.config));

/** The built-in response of a Worker that has no origin. */
function buildStandaloneResponse(requestContext: RequestContext, { pathname }: HostAndPath): Response {
  if (requestContext.onHandlerEnd !== undefined) settleResponse(requestContext, new Response(null));
  const body = { pop: getCurrentPop(requestContext.request), path: pathname };
  if (!needsRateLimitHeaders(requestContext)) return Response.json(body);
  return Response.json(body, getResponseInit(200, addRateLimitHeaders(requestContext, epochMs(Date.now()))));
}

/**
 * Finds the middlewares that a request has already passed. The evidence is stored under symbols on the request and on
 * its execution context, so nothing that a client sends can forge it.
 */
import { parseTarget } from "../request-attributes.ts";
import type { RequestContext } from "../request-context.ts";
import { isFromRuntime } from "./gate.ts";
import { getLimiterResult, type LimiterResult } from "./limiter-result.ts";

const ORIGINAL: unique symbol = Symbol.for("onecount.original");

/** The first request of an execution context, with its latest middleware. It is `null` once a copy has continued it. */
type WithOriginal = { [ORIGINAL]?: { readonly request: Request; latest: RequestContext } | null };

/**
 * Returns the result of the last middleware that has allowed this request and still waits for its response.
 * @param ctx the execution context, if it belongs to a single request
 */
export function findPreviousResult(
  current: RequestContext,
  ctx: object | undefined,
): LimiterResult | undefined {
  const { request, middleware, dispatch } = current;

  // Start from the result that is stored on the request, and drop the results of its earlier uses.
  let previous = getLimiterResult(request);
  for (let result = previous; result !== undefined; result = result.previous) {
    const earlier = result.requestContext;
    // Code can send one `Request` object many times, as tests do. Each time is another request.
    const isSentAgain =
      earlier.middleware === middleware && (dispatch === undefined || earlier.dispatch !== dispatch);
    if (earlier.hasEnded || (isSentAgain && !isFromRuntime(earlier.request))) {
      previous = result.previous;
    }
  }
  if (!ctx) {
    return previous;
  }

  // A copy of the request has no result of its own, so look for the original on the execution context.
  const holder = ctx as WithOriginal;
  const original = holder[ORIGINAL];
  if (original && Object.isExtensible(ctx)) {
    const { latest } = original;
    const isSameRequest =
      request === latest.request || (previous !== undefined && previous === latest.result);
    if (isSameRequest) {
      original.latest = current;
    } else if (previous === undefined && !latest.hasEnded && isCopy(request, original.request)) {
      // Only the first copy continues the request, and further ones are counted. Otherwise a batch endpoint would run
      // any number of calls for the price of one.
      holder[ORIGINAL] = null;
      return latest.result;
    }
  }
  return previous;
}

/** Records the request if it is the first of its execution context. */
export function recordOriginal(latest: RequestContext, ctx: object | undefined): void {
  const holder = ctx as WithOriginal;
  if (Object.isExtensible(ctx) && holder[ORIGINAL] === undefined) {
    holder[ORIGINAL] = { request: latest.request, latest };
  }
}

/**
 * True if code has created the request for the path of the incoming one. Middlewares such as Hono's `methodOverride`
 * continue a request in that way.
 */
const isCopy = (request: Request, original: Request): boolean =>
  parseTarget(request)?.pathname === parseTarget(original)?.pathname &&
  isFromRuntime(original) &&
  !isFromRuntime(request);

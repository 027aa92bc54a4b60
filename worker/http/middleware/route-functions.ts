/** Calls the functions in a middleware's options: the callbacks before a decision, and `onDenied` after a rejection. */

import type { Decision } from "../../../shared/isolate/decision.ts";
import { isSharedCacheable } from "../../../shared/isolate/response/shared-cache.ts";
import { quote } from "../../../shared/quote.ts";
import { epochMs } from "../../../shared/time.ts";
import type { CountingOverrides, Limiter } from "../../engine/limiter.ts";
import { fromDecision } from "../../operations/outcome.ts";
import { EXPOSE_HEADERS, hasCorsHeaders, restrictCredentials } from "../cors.ts";
import { listQuotas } from "../quota-estimates.ts";
import type { RequestContext } from "../request-context.ts";
import { buildDenialResponse, completeResult, SERVER_TIMING } from "../response.ts";
import { applyCallbacks } from "./apply-callbacks.ts";
import { CallbackFaults } from "./callback-faults.ts";
import { RequestCallbacks } from "./callbacks.ts";
import type { RouteOptions } from "./options.ts";
import type { RoutePlan } from "./route-plan.ts";
import type { HttpException, RouterHooks } from "./router-hooks.ts";

export class RouteFunctions {
  readonly options: RouteOptions;
  readonly #faults = new CallbackFaults();

  constructor(options: RouteOptions) {
    this.options = options;
  }

  /** Returns the callbacks for one request. */
  bind(
    plan: RoutePlan,
    router: RouterHooks | undefined,
    request: Request,
    env: unknown,
    ctx: ExecutionContext,
    context: unknown,
  ): RequestCallbacks {
    return new RequestCallbacks(plan, this.#faults, router, request, env, ctx, context);
  }

  /** Makes the limiter count by the results of a request's callbacks. */
  apply(limiter: Limiter, callbacks: RequestCallbacks): CountingOverrides["rulesFor"] {
    return (set, parsedRequest) =>
      applyCallbacks({ limiter, callbacks, parsedRequest }, set, callbacks.plan.selection);
  }

  /** Returns the response from `onDenied`, or else the default rejection. */
  respondToDenial(
    requestContext: RequestContext,
    decision: Decision,
    response: Response,
    context: unknown,
  ): Promise<Response> {
    // Pass an `HttpException` from `onDenied` to the router's error handler. Without a router, use its response.
    const { cors } = requestContext.config;
    const chosen = this.#invokeOnDenied(requestContext, decision, context).catch(
      (exception: HttpException) => {
        restrictCredentials(response, cors);
        requestContext.middleware?.router?.throwDenial(exception, response, context);
        return exception.getResponse();
      },
    );

    return chosen.then((custom) => {
      // Build the default response again, because `onDenied` may have consumed its body.
      if (custom === undefined) {
        return buildDenialResponse(requestContext, decision);
      }
      if (custom !== response) {
        restrictCredentials(response, cors);
      }
      return addDenialHeaders(custom, response);
    });
  }

  /** Returns the response of `onDenied`, or `undefined` if it fails. Rejects only with an `HttpException`. */
  async #invokeOnDenied(
    requestContext: RequestContext,
    decision: Decision,
    context: unknown,
  ): Promise<Response | undefined> {
    const { onDenied } = this.options;
    try {
      const result = fromDecision(decision, listQuotas(requestContext));
      const outcome = { result, known: decision.quotas, decision };
      const response: unknown = await onDenied?.(context, completeResult(outcome, requestContext));
      return response instanceof Response
        ? response
        : this.#faults.report("onDenied", `returned ${quote(response)}, not a Response`);
    } catch (error) {
      // Rethrow only an `HttpException`. Any other error is a bug, which must not turn a 429 into a 500.
      if (error instanceof Error && "getResponse" in error) {
        throw error;
      }
      return this.#faults.reportThrow("onDenied", error);
    }
  }
}

/** Headers whose values are lists. The limiter appends to the application's values. */
const APPENDED_HEADERS: ReadonlySet<string> = new Set(
  [SERVER_TIMING, EXPOSE_HEADERS, "Vary"].map((name) => name.toLowerCase()),
);

/**
 * Adds the headers of the default rejection to a custom response, unless it sets them itself. The body and
 * `Content-Type` stay those of the custom response.
 */
function addDenialHeaders(custom: Response, response: Response): Response {
  // A WebSocket response is returned unchanged, because it cannot be rebuilt.
  if (custom === response || (custom.webSocket ?? null) !== null) {
    return custom;
  }

  const isShared = isSharedCacheable(custom.headers, epochMs(Date.now()));
  const copy = new Response(custom.body, custom);
  const hasOwnCors = hasCorsHeaders(custom.headers);

  for (const [name, value] of response.headers) {
    const isCorsPolicy = name.startsWith("access-control-allow-");
    // A cacheable response gets only `Vary` and the CORS policy. Otherwise a shared cache would serve this client's
    // quota and `Retry-After` to everyone.
    if (isShared && name !== "vary" && !isCorsPolicy) {
      continue;
    }
    // The application's CORS policy is kept as it is, because a mix of two policies could allow more than either does.
    if (isCorsPolicy && hasOwnCors) {
      continue;
    }

    if (APPENDED_HEADERS.has(name)) {
      copy.headers.append(name, value);
    } else if (name !== "content-type" && !copy.headers.has(name)) {
      copy.headers.set(name, value);
    }
  }
  return copy;
}

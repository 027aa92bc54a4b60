/**
 * The core that all middlewares share. It puts a limiter in front of the application's handler and calls the
 * application's callbacks. Each middleware has one limiter per isolate.
 *
 *    request ─▶ for the dashboard? ─▶ `skip`? ─▶ `costOf`, `customerOf`, `keyOf` ─▶ the common path (request-context.ts)
 *                                                                                     └─▶ rejected ─▶ `onDenied`
 */

import { type Env, omitVariables } from "../../platform/env.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import { quote } from "../../shared/quote.ts";
import { isSharedCacheable } from "../../shared/shared-cache.ts";
import { epochMs } from "../../shared/time.ts";
import type { ConfigLoader, ResolvedConfig } from "../config.ts";
import { writeLog } from "../log.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import type { Plugin } from "../plugin.ts";
import { findRequestHandler, parsePlugins } from "../plugin-list.ts";
import { parseTarget } from "../request-attributes.ts";
import { RequestContext } from "../request-context.ts";
import { buildDenialResponse, EXPOSE_HEADERS, SERVER_TIMING } from "../response.ts";
import type { AuthOrderCheck } from "./auth-order.ts";
import { type CallbackArgs, Callbacks } from "./callbacks.ts";
import { createLoaderResolver } from "./limiter-cache.ts";
import { getLimiterResult, registerResultReader } from "./limiter-result.ts";
import { warnMisplacedOnce } from "./misplaced.ts";
import type { LivePage, Options } from "./options.ts";

/**
 * The argument of `livePage` and of a plug-in's `serve`. Its public type is `object`, because applications must not depend
 * on its shape.
 */
export interface ServeContext {
  readonly env: Env;
  readonly config: ResolvedConfig;
  readonly background: WaitUntilContext;
}

export type MiddlewareResult = RequestContext | Response | undefined;

export class Middleware<AppEnv, Context> {
  readonly #getLoader: (env: Env) => ConfigLoader;
  readonly #callbacks: Callbacks<AppEnv, Context>;
  /** Must be notified when the handler has responded. It is `undefined` without `customerOf`. */
  readonly authOrder: AuthOrderCheck | undefined;
  readonly #livePage: LivePage | undefined;
  #hasLoggedFault = false;

  /** @param preset the plug-ins that run in addition to `options.plugins` */
  constructor(options: Options<AppEnv, Context>, preset: readonly Plugin[]) {
    this.#livePage = options.livePage ?? findRequestHandler(parsePlugins(options.plugins, preset));
    this.#getLoader = createLoaderResolver(options, preset);
    this.#callbacks = new Callbacks(options);
    this.authOrder = this.#callbacks.authOrder;
    registerResultReader(this);
  }

  /**
   * Decides a request. Returns a `RequestContext` if the request is allowed, a response if it must not reach
   * the handler, or `undefined` if the limiter cannot run and the request passes unchanged. Returns a promise
   * only if it has to wait, because each promise adds latency. Never throws for an internal error.
   */
  enter(
    request: Request,
    appEnv: AppEnv,
    ctx: ExecutionContext | undefined,
    context: Context,
  ): MiddlewareResult | Promise<MiddlewareResult> {
    // The bindings are validated when the limiter is configured.
    const bindings = (appEnv ?? {}) as unknown as Env;
    // Without `waitUntil`, work that outlives its request would be cancelled, and other requests that wait
    // for it would hang.
    if (ctx === undefined) return this.#failOpen("no context: pass (request, env, ctx) on");
    let config: ResolvedConfig | Promise<ResolvedConfig>;
    try {
      config = this.#getLoader(bindings).for(bindings, ctx);
    } catch (error) {
      return this.#failOpen(String(error));
    }
    if (config instanceof Promise)
      return config.then(
        () => this.enter(request, appEnv, ctx, context),
        (error) => this.#failOpen(String(error)),
      );
    const env = omitVariables(bindings, config.unusable);
    const background = config.getBackgroundContext(ctx);
    const dashboardResponse = this.#livePage?.(request, {
      env,
      config,
      background,
    } satisfies ServeContext);
    if (dashboardResponse !== undefined) return dashboardResponse;
    const requestContext = new RequestContext(request, env, config, background, this.#callbacks);
    const args = this.#callbacks.buildArgs(request, appEnv, context);
    if (args !== undefined) return this.#decideWithCallbacks(requestContext, args, ctx);
    const rejection = requestContext.enter(parseTarget(request));
    return rejection instanceof Promise
      ? rejection.then((resolved) => this.#afterDecision(requestContext, resolved, appEnv, ctx))
      : this.#afterDecision(requestContext, rejection, appEnv, ctx);
  }

  /** Calls the application's callbacks, and decides the request with their results. */
  async #decideWithCallbacks(
    requestContext: RequestContext,
    args: CallbackArgs<AppEnv, Context>,
    ctx: ExecutionContext,
  ): Promise<MiddlewareResult> {
    if (await this.#callbacks.shouldSkip(args)) return requestContext;
    const { config, request } = requestContext;
    const pending = config.ok
      ? this.#callbacks.getOverrides(args, requestContext, config.limiter)
      : undefined;
    const overrides = pending instanceof Promise ? await pending : pending;
    return this.#afterDecision(
      requestContext,
      await requestContext.enter(parseTarget(request), overrides),
      args.env,
      ctx,
    );
  }

  #afterDecision(
    requestContext: RequestContext,
    rejection: Response | undefined,
    env: AppEnv,
    ctx: ExecutionContext,
  ): MiddlewareResult | Promise<MiddlewareResult> {
    const { decision, request, config } = requestContext;
    const duplicateRule =
      decision && getLimiterResult(request)?.findDuplicateRule(decision, this.#callbacks.keyOf);
    if (duplicateRule !== undefined)
      warnMisplacedOnce(
        config,
        `rule ${quote(duplicateRule)} counts a request twice: two limiters are on its way`,
      );
    if (rejection === undefined) return requestContext;
    return decision === undefined
      ? rejection
      : this.#respondToDenial(requestContext, decision, rejection, env, ctx);
  }

  /** Returns the response from `onDenied`, or else the default rejection. */
  async #respondToDenial(
    requestContext: RequestContext,
    decision: Decision,
    response: Response,
    env: AppEnv,
    ctx: ExecutionContext,
  ): Promise<Response> {
    const { rule, how } = decision;
    const retryAfter = response.headers.get("Retry-After");
    const retryAfterSeconds = retryAfter === null ? undefined : Number(retryAfter);
    const denied = { rule: rule.name, status: response.status, retryAfterSeconds, how, response };
    const pending = this.#callbacks.invokeOnDenied(denied, requestContext.request, env, ctx);
    if (pending === undefined) return response;
    const custom = await pending;
    // `onDenied` may have consumed the default response's body, so that response is built again.
    return custom === undefined
      ? buildDenialResponse(requestContext, decision)
      : addDenialHeaders(custom, response);
  }

  #failOpen(error: string): undefined {
    if (!this.#hasLoggedFault) writeLog("error", () => ({ event: "limiter-fault", error }));
    this.#hasLoggedFault = true;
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
  // A WebSocket response cannot be rebuilt.
  if (custom === response || (custom.webSocket ?? null) !== null) return custom;
  // A shared cache would serve this client's quota and `Retry-After` to everyone.
  const isShared = isSharedCacheable(custom.headers, epochMs(Date.now()));
  const copy = new Response(custom.body, custom);
  // A response that sets its own allowed origin also decides whether credentials are allowed.
  const hasOwnCors = custom.headers.has("Access-Control-Allow-Origin");
  for (const [name, value] of response.headers) {
    if (isShared && name !== "vary" && !name.startsWith("access-control-allow-")) continue;
    if (APPENDED_HEADERS.has(name)) copy.headers.append(name, value);
    else if (name === "access-control-allow-credentials" && hasOwnCors) continue;
    else if (name !== "content-type" && !copy.headers.has(name)) copy.headers.set(name, value);
  }
  return copy;
}

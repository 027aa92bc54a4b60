import type { Context, MiddlewareHandler } from "hono";
import { CDN_CACHE_HEADERS, isSharedCacheable } from "../../shared/shared-cache.ts";
import { epochMs } from "../../shared/time.ts";
import { EXPOSED } from "../answer.ts";
import { copyRequest, Visit } from "../request.ts";
import { Middleware } from "./middleware.ts";
import type { Options } from "./options.ts";
import { handOn, pass } from "./passage.ts";
import type { RateLimitInfo } from "./rate-limit-info.ts";

export type { RateLimitInfo };

declare module "hono" {
  interface ContextVariableMap {
    /** The client's quota; `undefined` where no rule tells of one. */
    rateLimit: RateLimitInfo | undefined;
  }
}

/**
 * The limiter as a middleware of Hono 4: `app.use(rateLimiter())`. Put it after the log-in that `customerOf` reads, and before whatever should not run for denied
 * requests; it covers the routes it is used on, and among those the requests that a rule matches.
 *
 * Denied requests are answered here; admitted ones get the fields that tell of quotas, and `c.get("rateLimit")` tells handlers.
 * A rule whose action is `tag` sets headers of `c.req.raw`.
 *
 * Call it once for a Worker. In a handler it finds the limiter of the first call that said the same. Without objects see
 * `withRateLimit`.
 */
export function rateLimiter<Env = unknown>(options: Options<Env, Context> = {}): MiddlewareHandler {
  const middleware = new Middleware(options);
  return async (c, next) => {
    handOn(c, c.req.raw);
    const entering = middleware.enter(c.req.raw, c.env, contextOf(c), c);
    const entered = entering instanceof Promise ? await entering : entering;
    if (entered === undefined) {
      await next();
      return undefined;
    }
    if (!(entered instanceof Visit)) {
      // Hono has headers that an earlier middleware set replace those of the answer.
      const exposed = entered.headers.get(EXPOSED);
      if (exposed !== null && c.res.headers.has(EXPOSED)) c.res.headers.append(EXPOSED, exposed);
      c.res = entered;
      keepUncacheable(entered, c.res);
      return c.res;
    }
    const headers = entered.taggedHeaders;
    if (headers !== undefined) c.req.raw = copyRequest(c.req.raw, headers);
    const { rateLimit, before } = pass(entered, c.req.raw, c) ?? {};
    // A site may keep something of its own there.
    if (rateLimit !== undefined && c.get("rateLimit") === before?.rateLimit) c.set("rateLimit", rateLimit);
    try {
      await next();
    } catch (error) {
      // Hono turns most errors into answers: this one gets through.
      entered.failed();
      throw error;
    }
    middleware.order?.answered(entered);
    if (!c.finalized) {
      // No handler has responded. Hono reports that as an error, unless a response is set here.
      entered.failed();
      return undefined;
    }
    const told = entered.answered(c.res);
    if (told !== c.res) {
      // Hono merges the headers of a response that is set over another one.
      c.res = undefined;
      c.res = told;
    }
    return undefined;
  };
}

/** Caching headers that an earlier middleware has set for the route must not let a cache serve one client's 429 to everyone. */
function keepUncacheable(denial: Response, merged: Response): void {
  const now = epochMs(Date.now());
  if (!isSharedCacheable(merged.headers, now) || isSharedCacheable(denial.headers, now)) return;
  merged.headers.set("Cache-Control", "no-store");
  for (const name of CDN_CACHE_HEADERS) merged.headers.delete(name);
}

/** Hono throws where there is no context. */
function contextOf(c: Context): ExecutionContext | undefined {
  try {
    return c.executionCtx as ExecutionContext;
  } catch {
    return undefined;
  }
}

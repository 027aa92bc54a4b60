/** A small site as a plain Worker, in Hono or in itty-router, behind each of the compared limiters. */
import { env } from "cloudflare:workers";
import { Ratelimit } from "@upstash/ratelimit";
import { Redis } from "@upstash/redis/cloudflare";
import { Hono, type MiddlewareHandler } from "hono";
import { rateLimiter as honoRateLimiter } from "hono-rate-limiter";
import { AutoRouter } from "itty-router";
import createWranglerBinding from "miniflare/dist/src/workers/ratelimit/ratelimit.worker.js";
import { rateLimit as honoRateLimit } from "../../../presets/hono.ts";
import { rateLimit } from "../../../presets/itty.ts";
import { createLimiter } from "../../../presets/library.ts";
import type { Framework, Limiter } from "../sites.ts";
import type { Counter, Quota } from "./counter.ts";

export { KeyOwner, RegionHub } from "../../../presets/objects.ts";
export { Counter } from "./counter.ts";

const { FRAMEWORK, LIMITER, LIMIT, WINDOW_S, COUNTER, BINDING, UPSTASH } = env as unknown as Quota & {
  readonly FRAMEWORK: Framework;
  readonly LIMITER: Limiter;
  readonly COUNTER: DurableObjectNamespace<Counter>;
  readonly BINDING: DurableObjectNamespace;
  readonly UPSTASH: string;
};
const onecount = ["onecount", "headers", "exact", "unsampled"].includes(LIMITER)
  ? createLimiter()
  : undefined;

const page = ({ url }: Request): Response => Response.json({ path: new URL(url).pathname });
const reject = (): Response => new Response("too many requests\n", { status: 429 });
const getClientIp = ({ headers }: Request): string => headers.get("CF-Connecting-IP") ?? "";

/** Wrangler's emulation of Cloudflare's binding. Each POP has its own counter, as on Cloudflare. */
function createEmulatedBinding(): RateLimit {
  let pop: DurableObjectId | undefined;
  const fetch: Fetcher["fetch"] = (url, init) => {
    pop ??= BINDING.newUniqueId();
    return BINDING.get(pop).fetch(url, { ...init, cf: { miniflare: { name: "site" } } });
  };
  return createWranglerBinding({ fetcher: { fetch }, limit: LIMIT, period: 60 });
}

/** An in-memory binding. Cloudflare's real binding can hardly be faster. */
function createMemoryBinding(): RateLimit {
  const counts = new Map<string, number>();
  let windowEnd = 0;
  return {
    async limit({ key }) {
      if (Date.now() >= windowEnd) {
        counts.clear();
        windowEnd = Date.now() + 1_000 * WINDOW_S;
      }
      const count = (counts.get(key) ?? 0) + 1;
      counts.set(key, count);
      return { success: count <= LIMIT };
    },
  };
}

const binding =
  LIMITER === "binding" ? createEmulatedBinding() : LIMITER === "free" ? createMemoryBinding() : undefined;

/** Returns the function that the handler calls, for the limiters that are not middleware. */
function createLimitCall(): ((key: string) => Promise<{ readonly success: boolean }>) | undefined {
  if (LIMITER === "object") {
    return async (key) => ({ success: await COUNTER.getByName(key).hit() });
  }
  if (LIMITER === "call" || LIMITER === "call-bindings") {
    const limiter = createLimiter();
    return (key) => limiter.limit("site", key);
  }
  if (binding !== undefined) {
    return (key) => binding.limit({ key });
  }
  if (LIMITER !== "upstash") {
    return undefined;
  }
  // With pipelining, one request would wait for another's I/O, which Workers do not allow.
  const redis = new Redis({ url: UPSTASH, token: "local", enableAutoPipelining: false });
  const limiter = Ratelimit.slidingWindow(LIMIT, `${WINDOW_S} s`);
  const upstash = new Ratelimit({ redis, limiter, ephemeralCache: new Map() });
  return (key) => upstash.limit(key);
}
const call = createLimitCall();

function plain(): ExportedHandler {
  if (onecount !== undefined) {
    return onecount.protect({ fetch: page });
  }
  if (call === undefined) {
    return { fetch: page };
  }
  return {
    fetch: async (request) => ((await call(getClientIp(request))).success ? page(request) : reject()),
  };
}

function createHonoLimiter(): MiddlewareHandler | undefined {
  const keyGenerator = ({ req }: { readonly req: { readonly raw: Request } }): string => getClientIp(req.raw);
  if (onecount !== undefined) {
    return honoRateLimit(onecount);
  }
  if (binding !== undefined) {
    return honoRateLimiter({ binding, keyGenerator });
  }
  if (LIMITER !== "memory") {
    return call && (async (c, next) => ((await call(keyGenerator(c))).success ? next() : reject()));
  }
  // The memory store sets a timer, which a Worker may do only during a request.
  let middleware: MiddlewareHandler | undefined;
  return (c, next) => {
    middleware ??= honoRateLimiter({ windowMs: 1_000 * WINDOW_S, limit: LIMIT, keyGenerator });
    return middleware(c, next);
  };
}

function hono(): object {
  const [app, limiter] = [new Hono(), createHonoLimiter()];
  if (limiter !== undefined) {
    app.use(limiter);
  }
  return app.get("/orders/:id", (c) => c.json({ path: c.req.path }));
}

const itty = (): object => ({ ...AutoRouter(onecount ? rateLimit(onecount) : {}).get("/orders/:id", page) });

export default { plain, hono, itty }[FRAMEWORK]();

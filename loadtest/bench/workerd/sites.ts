/** One small site in a plain Worker, in Hono or in itty-router, behind each limiter that people would put there. */
import { env } from "cloudflare:workers";
import { Ratelimit } from "@upstash/ratelimit";
import { Redis } from "@upstash/redis/cloudflare";
import { Hono, type MiddlewareHandler } from "hono";
import { rateLimiter as honoRateLimiter } from "hono-rate-limiter";
import { AutoRouter } from "itty-router";
import wranglersBinding from "miniflare/dist/src/workers/ratelimit/ratelimit.worker.js";
import { rateLimit as honoRateLimit, rateLimiter } from "../../../presets/hono.ts";
import { rateLimit } from "../../../presets/itty.ts";
import { createLimiter } from "../../../presets/library.ts";
import { withRateLimit } from "../../../presets/plain.ts";
import type { Frame, Limiter } from "../sites.ts";
import type { Counter, Quota } from "./counter.ts";

export { KeyOwner, RegionHub } from "../../../presets/objects.ts";
export { Counter } from "./counter.ts";

const { FRAME, LIMITER, LIMIT, WINDOW_S, COUNTER, BINDING, UPSTASH } = env as unknown as Quota & {
  readonly FRAME: Frame;
  readonly LIMITER: Limiter;
  readonly COUNTER: DurableObjectNamespace<Counter>;
  readonly BINDING: DurableObjectNamespace;
  readonly UPSTASH: string;
};
const isOurs = LIMITER === "near" || LIMITER === "default";

const page = ({ url }: Request): Response => Response.json({ path: new URL(url).pathname });
const denied = (): Response => new Response("too many requests\n", { status: 429 });
const addressOf = ({ headers }: Request): string => headers.get("CF-Connecting-IP") ?? "";

/** Cloudflare's binding as far as it runs on a local machine. Each POP has a count of its own, as on Cloudflare. */
function localBinding(): RateLimit {
  let pop: DurableObjectId | undefined;
  const fetch: Fetcher["fetch"] = (url, init) => {
    pop ??= BINDING.newUniqueId();
    return BINDING.get(pop).fetch(url, { ...init, cf: { miniflare: { name: "site" } } });
  };
  return wranglersBinding({ fetcher: { fetch }, limit: LIMIT, period: 60 });
}

/** The deployed binding can hardly be faster than this one, which never leaves the isolate. */
function freeBinding(): RateLimit {
  const counts = new Map<string, number>();
  let ends = 0;
  return {
    async limit({ key }) {
      if (Date.now() >= ends) {
        counts.clear();
        ends = Date.now() + 1_000 * WINDOW_S;
      }
      const count = (counts.get(key) ?? 0) + 1;
      counts.set(key, count);
      return { success: count <= LIMIT };
    },
  };
}

const binding = LIMITER === "binding" ? localBinding() : LIMITER === "free" ? freeBinding() : undefined;

/** The limiters that are a call in the handler, in any framework. */
function callOf(): ((key: string) => Promise<{ readonly success: boolean }>) | undefined {
  if (LIMITER === "object") return async (key) => ({ success: await COUNTER.getByName(key).hit() });
  if (binding !== undefined) return (key) => binding.limit({ key });
  if (LIMITER !== "upstash") return undefined;
  // A pipeline would have one request wait for the I/O of another, which a Worker may not.
  const redis = new Redis({ url: UPSTASH, token: "local", enableAutoPipelining: false });
  const limiter = Ratelimit.slidingWindow(LIMIT, `${WINDOW_S} s`);
  const upstash = new Ratelimit({ redis, limiter, ephemeralCache: new Map() });
  return (key) => upstash.limit(key);
}
const call = callOf();

function plain(): ExportedHandler {
  if (isOurs) return withRateLimit({ fetch: page });
  if (LIMITER === "created") return createLimiter().protect({ fetch: page });
  if (call === undefined) return { fetch: page };
  return { fetch: async (request) => ((await call(addressOf(request))).success ? page(request) : denied()) };
}

function honoLimiter(): MiddlewareHandler | undefined {
  const keyGenerator = ({ req }: { readonly req: { readonly raw: Request } }): string => addressOf(req.raw);
  if (isOurs) return rateLimiter();
  if (LIMITER === "created") return honoRateLimit(createLimiter());
  if (binding !== undefined) return honoRateLimiter({ binding, keyGenerator });
  if (LIMITER !== "memory")
    return call && (async (c, next) => ((await call(keyGenerator(c))).success ? next() : denied()));
  // Its store sets a timer, which a Worker may do only within a request.
  let made: MiddlewareHandler | undefined;
  return (c, next) => {
    made ??= honoRateLimiter({ windowMs: 1_000 * WINDOW_S, limit: LIMIT, keyGenerator });
    return made(c, next);
  };
}

function hono(): object {
  const [app, limiter] = [new Hono(), honoLimiter()];
  if (limiter !== undefined) app.use(limiter);
  return app.get("/orders/:id", (c) => c.json({ path: c.req.path }));
}

const itty = (): object => ({ ...AutoRouter(isOurs ? rateLimit() : {}).get("/orders/:id", page) });

export default { plain, hono, itty }[FRAME]();

/** Creates an application behind a middleware, with a new isolate's state. */
import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { AutoRouter, Router } from "itty-router";
import { rateLimit } from "../../presets/hono.ts";
import { rateLimit as ittyRateLimit } from "../../presets/itty.ts";
import { createLimiter, type LimiterOptions, type MiddlewareOptions } from "../../presets/library.ts";

export interface App {
  fetch(path?: string, init?: RequestInit & { ip?: string }): Promise<Response>;
}

/** Middleware options that suit every framework. Their functions read the request from their `info` argument. */
export type Callbacks = MiddlewareOptions<string, unknown>;

export type Fetch = (request: Request, env: unknown, ctx: ExecutionContext) => Response | Promise<Response>;

/**
 * Echoes the request's path and tag header. The query parameter `status` sets the status. The path `/stream` responds
 * with a body of unknown length.
 */
function echo(request: Request): Response {
  const { pathname, searchParams } = new URL(request.url);
  if (pathname === "/stream") {
    return new Response(new Blob(["a"]).stream().pipeThrough(new TransformStream()));
  }
  const status = Number(searchParams.get("status") ?? 200);
  return Response.json({ path: pathname, over: request.headers.get("x-over") }, { status });
}

/** Returns the `fetch` function of a Hono app, or of the result of `limiter.protect`. */
export const getFetch =
  (app: { fetch(request: never, env: never, ctx: never): Response | Promise<Response> }): Fetch =>
  (request, bindings, ctx) =>
    app.fetch(request as never, bindings as never, ctx as never);

/** The same application, built with each middleware. */
export const FRAMEWORKS: Readonly<Record<string, (options: LimiterOptions, callbacks?: Callbacks) => Fetch>> =
  {
    "a plain handler": (options, callbacks) =>
      getFetch(createLimiter(options).protect({ fetch: (request) => echo(request) }, callbacks)),
    "itty-router's AutoRouter": (options, callbacks) => {
      const router = AutoRouter({ ...ittyRateLimit(createLimiter(options), callbacks) });
      router.all("*", (request) => echo(request as unknown as Request));
      return router.fetch;
    },
    "itty-router's Router": (options, callbacks) => {
      const router = Router({ ...ittyRateLimit(createLimiter(options), callbacks) });
      router.all("*", (request) => echo(request as unknown as Request));
      return router.fetch;
    },
    Hono: (options, callbacks) => {
      const app = new Hono();
      app.use(rateLimit(createLimiter(options), callbacks));
      app.all("*", (c) => echo(c.req.raw));
      return getFetch(app);
    },
  };

/**
 * The application has the bindings and variables of wrangler.toml, except for its RULES.
 * @param overrides bindings and variables that replace those; `undefined` removes one
 */
export function freshApp(fetch: Fetch, overrides: Record<string, unknown> = {}): App {
  // Each application gets its own secret, and therefore its own limiter and counters.
  const bindings = {
    ...env,
    RULES: undefined,
    DEBUG_HEADERS: "true",
    KEY_SECRET: crypto.randomUUID(),
    ...overrides,
  };
  return {
    fetch: async (path = "/", { ip = "203.0.113.9", ...init } = {}) => {
      const headers = new Headers(init.headers);
      headers.set("CF-Connecting-IP", ip);
      const request = new Request(`https://site.example${path}`, { ...init, headers });
      return fetch(request, bindings, createExecutionContext());
    },
  };
}

/** A Worker written for commit 314bc4d. Do not adapt it to later releases. */
import { exports } from "cloudflare:workers";
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import {
  type Denied,
  type HeaderStyle,
  type Options,
  type RateLimitEnv,
  type RateLimiter,
  withRateLimit,
} from "onecount";
import { rateLimiter } from "onecount/hono";
import { rateLimit } from "onecount/itty";

export { KeyOwner, RateLimiter, RegionHub } from "onecount";

const headers: HeaderStyle = "legacy";

const createOptions = (name: string): Options<RateLimitEnv> => ({
  rules: [{ name, match: { path: `/${name}` }, limit: 4, window: "1h", threshold: 1 }],
  headers,
  keyOf: (request, ruleName) => `${ruleName}:${request.headers.get("x-user")}`,
  costOf: (request) => Number(request.headers.get("x-cost") ?? 1),
  skip: (request) => request.headers.has("x-skip"),
  onDenied: ({ rule, status }: Denied) => new Response(`denied by ${rule}`, { status }),
});

const plain = withRateLimit<RateLimitEnv>({ fetch: () => new Response("ok") }, createOptions("plain"));
const hono = new Hono().use(rateLimiter(createOptions("hono"))).get("/hono", (c) => c.text("ok"));
const itty = AutoRouter({ ...rateLimit(createOptions("itty")) }).get("/itty", () => new Response("ok"));

async function callBinding(): Promise<Response> {
  const limiter = (exports as { RateLimiter: Service<RateLimiter> }).RateLimiter;
  const call = { rule: "calls", key: "a", cost: 2 };
  const [first, second] = [await limiter.limit(call), await limiter.limit(call)];
  await limiter.reset("calls", "a");
  return Response.json([first.admitted, second.admitted, (await limiter.peek(call)).admitted]);
}

export default {
  fetch(request, env, ctx) {
    const { pathname } = new URL(request.url);
    if (pathname === "/special") return callBinding();
    if (pathname === "/hono") return hono.fetch(request, env, ctx);
    return pathname === "/itty" ? itty.fetch(request, env, ctx) : plain.fetch(request, env, ctx);
  },
} satisfies ExportedHandler<RateLimitEnv>;

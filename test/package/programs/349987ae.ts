/** A Worker written for commit 349987ae (version 0.8.0). Do not adapt it to later releases. */
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { type CallbackInfo, createLimiter, type LimitResult, serveLimiter } from "onecount";
import { rateLimit } from "onecount/hono";
import { finishRateLimit, rateLimit as ittyRateLimit } from "onecount/itty";
import { connectLimiter } from "onecount/service";

export { KeyOwner, RegionHub } from "onecount";

const exact = { match: false, limit: 4, window: "30d", exact: true, deadline: "10s" } as const;
const limiter = createLimiter({
  rules: {
    plain: exact,
    hono: exact,
    itty: exact,
    remote: exact,
    tokens: { ...exact, limit: 9 },
    batch: { ...exact, limits: { by: "header:x-plan", pro: 9 }, cost: { by: "header:x-items", max: 4 } },
  },
});

export class RateLimiter extends serveLimiter(limiter) {}

const options = {
  key: (_: unknown, { request }: CallbackInfo) => request.headers.get("x-user") ?? "anonymous",
  cost: (_: unknown, { request }: CallbackInfo) => Number(request.headers.get("x-cost") ?? 1),
  skip: (_: unknown, { request }: CallbackInfo) => request.headers.has("x-skip"),
  onDenied: (_: unknown, { rule }: LimitResult) => new Response(`denied by ${rule}`, { status: 429 }),
};
const ok = () => new Response("ok");
const plain = limiter.protect(ok, "plain", options);
const itty = AutoRouter({ finally: [finishRateLimit] }).get(
  "/itty",
  ittyRateLimit(limiter, "itty", options),
  ok,
);

const app = new Hono<{ Bindings: object }>();
app.get("/plain", (c) => plain.fetch(c.req.raw as never, c.env, c.executionCtx as ExecutionContext));
app.get("/hono", rateLimit(limiter, "hono", options), ok);
app.get("/itty", (c) => itty.fetch(c.req.raw, c.env, c.executionCtx));

const createRequest = (ip: string, headers = {}): Request =>
  new Request("https://example.com/", { headers: { "CF-Connecting-IP": ip, ...headers } });

async function refundRequest(): Promise<readonly number[]> {
  const request = createRequest("203.0.113.1", { "x-plan": "pro", "x-items": "3" });
  const charged = await limiter.limit("batch", "ann", { request });
  await limiter.refund("batch", "ann", { request });
  return [charged.remaining, (await limiter.peek("batch", "ann", { request })).remaining];
}

const priced = limiter.protect((_request: Request, _env: object, _ctx: ExecutionContext) => ok(), "tokens", {
  key: () => "ann",
  cost: () => JSON.parse('{ "tokens": "3" }').tokens,
});

async function countAllowedInBatch(ctx: ExecutionContext): Promise<number> {
  const remote = connectLimiter({ env: { LIMITER: Reflect.get(ctx.exports, "RateLimiter") } });
  const request = createRequest("203.0.113.2");
  const results = await Promise.all(Array.from({ length: 40 }, () => remote.limit("remote", request)));
  return results.filter(({ success }) => success).length;
}

app.get("/special", async (c) => {
  const ctx = c.executionCtx as ExecutionContext;
  await priced.fetch(createRequest("203.0.113.3"), c.env, ctx);
  return c.json({
    refund: await refundRequest(),
    textCost: (await limiter.peek("tokens", "ann")).remaining,
    batch: await countAllowedInBatch(ctx),
  });
});

export default app;

/** A Worker written for commit 7818d8fd (version 0.7.0). Do not adapt it to later releases. */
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
    remote: { ...exact, limit: 1 },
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

async function readRequestInCall(): Promise<readonly number[]> {
  const request = createRequest("203.0.113.1", { "x-plan": "pro", "x-items": "3" });
  const { limit, remaining } = await limiter.limit("batch", "ann", { request });
  return [limit, remaining];
}

async function banSiteWide(): Promise<readonly unknown[]> {
  const request = createRequest("198.51.100.7");
  await limiter.block("*", request, "1h");
  const { reason } = await limiter.limit("batch", "bob", { request });
  const { blocks } = await limiter.listBlocks({ rule: "*" });
  const { found } = await limiter.unban("*", "198.51.100.7");
  return [reason, blocks.length, found, (await limiter.limit("batch", "bob", { request })).success];
}

const remote = connectLimiter().protect(
  (_request: Request, _env: object, _ctx: ExecutionContext) => ok(),
  "remote",
  options,
);

app.get("/special", async (c) => {
  const ctx = c.executionCtx as ExecutionContext;
  const env = { LIMITER: Reflect.get(ctx.exports, "RateLimiter") };
  const send = async () => (await remote.fetch(createRequest("203.0.113.2"), env, ctx)).text();
  return c.json({
    call: await readRequestInCall(),
    siteWide: await banSiteWide(),
    client: [await send(), await send()],
  });
});

export default app;

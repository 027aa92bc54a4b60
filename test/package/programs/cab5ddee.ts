/** A Worker written for commit cab5ddee (version 0.5.0). Do not adapt it to later releases. */
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import {
  type CallbackInfo,
  createLimiter,
  getLimitResult,
  type LimitResult,
  type RateLimiter,
} from "onecount";
import type { LimitRequest, RateLimiterClient } from "onecount/client";
import { rateLimit } from "onecount/hono";
import { finishRateLimit, rateLimit as ittyRateLimit } from "onecount/itty";

export { KeyOwner, RegionHub } from "onecount";

const exact = { match: false, limit: 4, window: "30d", exact: true, deadline: "10s" } as const;
const limiter = createLimiter({
  rules: {
    plain: exact,
    hono: exact,
    itty: exact,
    bucket: { ...exact, key: ["header:x-api-key"], algorithm: "token-bucket", limit: 2 },
  },
});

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

/** The types accept `drain` in these calls. */
export const callRemotely = (client: RateLimiterClient, binding: RateLimiter, request: LimitRequest) => [
  client.peek(request),
  client.peek({ ...request, drain: undefined }),
  client.acquire({ ...request, drain: undefined }),
  binding.peek({ ...request, drain: undefined }),
  binding.acquire({ ...request, drain: undefined }),
];

const describe = ({ success, remaining, reset }: LimitResult): string =>
  `${success} ${remaining} ${Math.round((reset - Date.now()) / 86_400_000)}d`;

app.use("/bucket", rateLimit(limiter, "bucket"));
app.options("/bucket", ok);
app.get("/bucket", (c) => c.text(describe(getLimitResult(c) as LimitResult)));

const PREFLIGHT = {
  method: "OPTIONS",
  headers: { Origin: "https://app.example", "Access-Control-Request-Method": "POST" },
};
const CALL = { headers: { "x-api-key": "k1" } };

app.get("/special", async (c) => {
  const seen: string[] = [];
  const send = async (path: string, init: RequestInit) => {
    const response = await app.request(path, init, c.env, c.executionCtx);
    seen.push(response.ok ? await response.text() : `${response.status}`);
  };
  for (let call = 0; call < 3; call += 1) for (const init of [PREFLIGHT, CALL]) await send("/bucket", init);
  for (let call = 0; call < 3; call += 1) seen.push(describe(await limiter.limit("bucket", "k2")));
  return c.json(seen);
});

export default app;

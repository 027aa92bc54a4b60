/** A Worker written for commit 3267817b (version 0.4.0). Do not adapt it to later releases. */
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { type CallbackInfo, createLimiter, getLimitResult, type LimitResult } from "onecount";
import { rateLimit } from "onecount/hono";
import { finishRateLimit, rateLimit as ittyRateLimit } from "onecount/itty";

export { KeyOwner, RegionHub } from "onecount";

const exact = { match: false, limit: 4, window: "30d", exact: true, deadline: "10s" } as const;
const limiter = createLimiter({
  rules: {
    plain: exact,
    hono: exact,
    itty: exact,
    keyed: { ...exact, key: ["header:x-api-key"] },
    site: { ...exact, limit: 1, algorithm: "fixed-window" },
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

// The handlers rely on a result for every request that passes the middleware.
app.all("/keyed", rateLimit(limiter, "keyed"), (c) => {
  const { success, rule, limit, remaining, quotas } = getLimitResult(c) as LimitResult;
  return c.text(`${success} ${rule} ${limit} ${remaining > 0} ${quotas.length} ${c.get("rateLimit")?.limit}`);
});
app.all("/site", rateLimit(limiter, "site"), (c) =>
  c.text(`${(getLimitResult(c) as LimitResult).remaining} left`),
);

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
  for (const init of [PREFLIGHT, CALL]) await send("/keyed", init);
  for (const init of [PREFLIGHT, PREFLIGHT, CALL]) await send("/site", init);
  return c.json(seen);
});

export default app;

/** A Worker written for commit 5ca5d300 (version 0.9.0). Do not adapt it to later releases. */
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import type { CallbackInfo, LimitResult } from "onecount";
import { rateLimit } from "onecount/hono";
import { finishRateLimit, rateLimit as ittyRateLimit } from "onecount/itty";
import { createLimiter, LimiterError } from "onecount/site";

export { KeyOwner, RegionHub } from "onecount";

const exact = { match: false, limit: 4, window: "30d", exact: true, deadline: "10s" } as const;
const limiter = createLimiter({
  rules: {
    plain: exact,
    hono: exact,
    itty: exact,
    project: { ...exact, key: ["query:project"] },
    "login-ip": { ...exact, limit: 2, count: { status: [401] } },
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

const createRequest = (target: string): Request =>
  new Request(`https://example.com${target}`, {
    method: "POST",
    headers: { "CF-Connecting-IP": "203.0.113.1" },
  });

async function limitSeveralValues(): Promise<readonly unknown[]> {
  const { reason } = await limiter.limit("project", createRequest("/?project=mine&project=ann"));
  return [reason, (await limiter.peek("project", createRequest("/?project=ann"))).remaining];
}

/** Counts failed logins as the recipe of this release does: with a middleware around the password check. */
async function tryLogins(env: object, ctx: ExecutionContext): Promise<readonly number[]> {
  const statuses: number[] = [];
  for (const status of [200, 401, 401, 200]) {
    const check = limiter.protect(
      (_request: Request, _env: object, _ctx: ExecutionContext) => new Response(null, { status }),
      "login-ip",
    );
    statuses.push((await check.fetch(createRequest("/login"), env, ctx)).status);
  }
  return statuses;
}

app.get("/special", async (c) =>
  c.json({
    severalValues: await limitSeveralValues(),
    logins: await tryLogins(c.env, c.executionCtx as ExecutionContext),
    error: await limiter
      .limit("plain", "ann", { cost: -1 })
      .catch((error: unknown) => error instanceof LimiterError && error.code),
  }),
);

export default app;

/** A Worker written for commit 4dcfc9c7 (version 0.6.0). Do not adapt it to later releases. */
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { type CallbackInfo, createLimiter, type LimitResult, RateLimiter } from "onecount";
import { rateLimit } from "onecount/hono";
import { finishRateLimit, rateLimit as ittyRateLimit } from "onecount/itty";

export { KeyOwner, RateLimiter, RegionHub } from "onecount";

const exact = { match: false, limit: 4, window: "30d", exact: true, deadline: "10s" } as const;
const limiter = createLimiter({
  rules: {
    plain: exact,
    hono: exact,
    itty: exact,
    remote: { ...exact, deny: ["198.51.100.0/24"] },
    trial: { ...exact, algorithm: "fixed-window", align: "first-request", limit: 2 },
    quota: { ...exact, window: "month", usage: true },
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

async function useFirstRequestWindow(): Promise<readonly string[]> {
  const seen: string[] = [];
  for (let call = 0; call < 3; call += 1) {
    const { success, remaining, reset } = await limiter.limit("trial", "ann");
    seen.push(`${success} ${remaining} ${Math.round((reset - Date.now()) / 3_600_000)}h`);
  }
  return seen;
}

async function changeByHash(): Promise<readonly unknown[]> {
  const peek = () => limiter.peek("quota", "bob");
  await limiter.block("quota", "bob", "1h");
  const banned = await peek();
  const hash = (await limiter.listBlocks()).blocks[0]?.hash ?? "";
  await limiter.unban("quota", hash, { by: "hash" });
  const unbanned = await peek();
  await limiter.override("quota", hash, 6, "1h", { by: "hash" });
  const overridden = await peek();
  await limiter.topUp("quota", hash, 3, { by: "hash" });
  return [banned.success, unbanned.success, overridden.remaining, (await peek()).remaining];
}

async function callBinding(binding: Service<RateLimiter>): Promise<readonly unknown[]> {
  const call = { rule: "remote", key: "cat" };
  const first = await binding.limit({ ...call, limit: 7, ip: "203.0.113.1" });
  const second = await binding.limit({ ...call, limit: 9, ip: null });
  const denied = await binding.limit({ ...call, limit: 9, ip: "198.51.100.1" });
  return [
    ...[first, second].map(({ success, limit, remaining }) => [success, limit, remaining]),
    denied.success,
  ];
}

app.get("/special", async (c) => {
  const { exports } = c.executionCtx as unknown as { exports: { RateLimiter: Service<RateLimiter> } };
  const { allowed, incomplete = "complete" } = await limiter.usage("quota", "dan");
  const RULES = { given: { ...exact, limit: 3 } };
  const withOwnRules = new RateLimiter(c.executionCtx as ExecutionContext, { ...c.env, RULES } as never);
  return c.json({
    ownRules: (await withOwnRules.limit({ rule: "given", key: "eve" })).remaining,
    firstRequest: await useFirstRequestWindow(),
    byHash: await changeByHash(),
    binding: await callBinding(exports.RateLimiter),
    usage: [allowed, incomplete],
  });
});

export default app;

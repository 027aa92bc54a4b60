/** A Worker written for commit 3700643. Do not adapt it to later releases. */
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { type Options, type RateLimitEnv, type RuleOption, type SmallBody, withRateLimit } from "onecount";
import { rateLimiter } from "onecount/hono";
import { rateLimit } from "onecount/itty";

export { KeyOwner, RateLimiter, RegionHub } from "onecount";

// The application has its own variable of this name.
declare module "hono" {
  interface ContextVariableMap {
    rateLimit: { readonly tier: string };
  }
}

const base: Options<RateLimitEnv> = {
  keyOf: async (request: Request, _ruleName: string, body: SmallBody) =>
    request.headers.get("x-user") ?? (await body.text()),
  skip: (request, _body) => request.headers.has("x-skip"),
  costOf: (request) => Number(request.headers.get("x-cost") ?? 1),
  onDenied: ({ rule, status }) => new Response(`denied by ${rule}`, { status }),
};

function createOptions(name: string): Options<RateLimitEnv> {
  const rule: RuleOption = { name, match: { path: `/${name}` }, limit: 4, window: "1h", threshold: 1 };
  return {
    ...base,
    rules: [rule],
    // These call the callbacks with the arguments of that release.
    keyOf: (request, ruleName, body) => base.keyOf?.(request, ruleName, body),
    skip: (request, body) => base.skip?.(request, body) ?? false,
  };
}

const plain = withRateLimit<RateLimitEnv>({ fetch: () => new Response("ok") }, createOptions("plain"));
const itty = AutoRouter({ ...rateLimit(createOptions("itty")) }).get("/itty", () => new Response("ok"));

const hono = new Hono()
  .use(async (c, next) => {
    c.set("rateLimit", { tier: "gold" });
    await next();
  })
  .use(rateLimiter(createOptions("hono")))
  .get("/hono", (c) => c.text("ok"))
  .use("/special", rateLimiter({ rules: [{ name: "special", limit: 100, window: "1h" }] }))
  .get("/special", (c) => c.json([c.get("rateLimit").tier, c.var.rateLimit.tier]));

const _withOwnVariables = new Hono<{ Variables: { rateLimit: { readonly limit: string } } }>().get("/", (c) =>
  c.text(c.get("rateLimit").limit.trim()),
);

export default {
  fetch(request, env, ctx) {
    const { pathname } = new URL(request.url);
    if (pathname === "/plain") return plain.fetch(request, env, ctx);
    return pathname === "/itty" ? itty.fetch(request, env, ctx) : hono.fetch(request, env, ctx);
  },
} satisfies ExportedHandler<RateLimitEnv>;

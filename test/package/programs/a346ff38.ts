/** A Worker written for commit a346ff38. Do not adapt it to later releases. */
import { type Context, Hono } from "hono";
import { AutoRouter } from "itty-router";
import {
  type Customer,
  type LimitMessage,
  messageLimiter,
  type Options,
  type RateLimitEnv,
  REFUSE,
  type RulesOption,
  rateLimitOf,
  type SmallBody,
  withRateLimit,
} from "onecount";
import { type RateLimitInfo, rateLimiter } from "onecount/hono";
import { rateLimit } from "onecount/itty";
import { livePage } from "onecount/live-page";

export { KeyOwner, RateLimiter, RegionHub } from "onecount";

const createRules = (name: string): RulesOption => [
  { name, match: { path: `/${name}` }, limit: 4, window: "1h", threshold: 1 },
];

const readCost = async (request: Request, _body: SmallBody, _context: unknown): Promise<number> =>
  Number(request.headers.get("x-cost") ?? 1);

// A callback that is typed by itself, and one that forwards its arguments.
const keyOf: NonNullable<Options["keyOf"]> = (request) => request.headers.get("x-user") ?? REFUSE;
const base: Options<RateLimitEnv> = {
  keyOf,
  costOf: (...args) => readCost(...args),
  skip: (request, _body, context) => context !== undefined && request.headers.has("x-skip"),
  onDenied: ({ rule, status }) => new Response(`denied by ${rule}`, { status }),
  timeoutMs: 30_000,
};

const wrap = <Env, FrameworkContext>(
  options: Options<Env, FrameworkContext>,
): Options<Env, FrameworkContext> => ({
  ...options,
  skip: (request, body, context) => options.skip?.(request, body, context) ?? false,
});

const plain = withRateLimit<RateLimitEnv>(
  { fetch: (request) => new Response(rateLimitOf(request)?.rule === "other" ? "wrong rule" : "ok") },
  { ...wrap(base), rules: createRules("plain"), livePage },
);
const itty = AutoRouter({ ...rateLimit({ ...base, rules: createRules("itty") }) }).get(
  "/itty",
  () => new Response("ok"),
);

const customerOf = (c: Context): Customer => ({ key: c.req.header("x-user") });
const limitMessage: LimitMessage = messageLimiter({
  rules: [{ name: "messages", match: false, limit: 1, window: "1h", threshold: 1 }],
});

const hono = new Hono<{ Bindings: RateLimitEnv }>()
  .use(
    rateLimiter({
      ...base,
      rules: createRules("hono"),
      customerOf,
      skip: (_request, _body, c) => c.req.header("x-skip") !== undefined,
    }),
  )
  .get("/hono", (c) => c.text("ok"))
  .use("/special", rateLimiter({ rules: [{ name: "special", limit: 100, window: "1h" }] }))
  .get("/special", async (c) => {
    const info: RateLimitInfo | undefined = c.get("rateLimit");
    const send = async () => (await limitMessage(c, c.env, { rule: "messages", key: "a" })).admitted;
    return c.json([info?.rule, c.var.rateLimit?.limit, await send(), await send()]);
  });

export default {
  fetch(request, env, ctx) {
    const { pathname } = new URL(request.url);
    if (pathname === "/plain") return plain.fetch(request, env, ctx);
    return pathname === "/itty" ? itty.fetch(request, env, ctx) : hono.fetch(request, env, ctx);
  },
} satisfies ExportedHandler<RateLimitEnv>;

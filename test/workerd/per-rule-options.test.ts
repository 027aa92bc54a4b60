/** The additional arguments of the older middlewares' callbacks. */
import { describe, expect, it, vi } from "vitest";
import type { Options, PerRuleOptions } from "../../worker/compat/options.ts";
import { FRAMEWORKS, freshApp } from "./fresh-app.ts";

const exact = { window: "30d", threshold: 1, lease: 0, deadline: "10s" };
const rules = [
  { name: "requests", limit: 10, ...exact },
  { name: "tokens", limit: 100_000, ...exact },
];

describe.each(Object.entries(FRAMEWORKS))("%s", (_, createFetch) => {
  const start = (options: PerRuleOptions) => freshApp(createFetch({ rules, ...options } as Options));
  const send = async (app: ReturnType<typeof start>, count: number, path = "/"): Promise<Response[]> => {
    const responses: Response[] = [];
    while (responses.length < count) {
      responses.push(await app.fetch(path));
    }
    return responses;
  };

  it("allows exactly 10 of 12 requests under a token budget of 100,000 and 10 requests a minute", async () => {
    const app = start({
      rules: rules.map((rule) => ({ ...rule, window: "1m" })),
      costOf: (_request, _body, _context, ruleName) => (ruleName === "tokens" ? 900 : 1),
    });
    const responses = await send(app, 12);
    expect(responses.map(({ status }) => status)).toEqual([...Array(10).fill(200), 429, 429]);
    expect(responses[0]?.headers.get("RateLimit")).toMatch(/"requests";r=9;.*"tokens";r=99100;/);
  });

  it("charges each rule what costAfter returns for it", async () => {
    const app = start({
      costAfter: (_response, _request, _body, ruleName) => (ruleName === "tokens" ? 700 : 1),
    });
    expect((await send(app, 2))[1]?.headers.get("RateLimit")).toMatch(/"requests";r=8;.*"tokens";r=98600;/);
  });

  it("skips single rules", async () => {
    const app = start({
      skip: (request, _body, _context, ruleName) => ruleName === "tokens" && !request.url.endsWith("/chat"),
    });
    expect((await app.fetch("/other")).headers.get("RateLimit")).not.toContain("tokens");
    expect((await app.fetch("/chat")).headers.get("RateLimit")).toMatch(/"requests";r=8;.*"tokens";r=99999;/);
  });

  it("passes env and ctx", async () => {
    const seen: unknown[] = [];
    const record = (env: unknown, ctx: ExecutionContext): undefined => {
      seen.push([(env as { DEBUG_HEADERS: string }).DEBUG_HEADERS, typeof ctx.waitUntil]);
    };
    await start({
      rules: rules.slice(0, 1),
      skip: (_request, _body, _context, _rule, env, ctx) => record(env, ctx) ?? false,
      costOf: (_request, _body, _context, _rule, env, ctx) => record(env, ctx) ?? 1,
      customerOf: (_context, _rule, env, ctx) => record(env, ctx) ?? { key: "" },
      keyOf: (_request, _rule, _body, _context, env, ctx) => record(env, ctx),
    }).fetch();
    expect(seen.slice(0, 4)).toEqual(Array(4).fill(["true", "function"]));
  });

  it("calls a callback without ruleName once for a request", async () => {
    const callbacks = { skip: vi.fn(() => false), costOf: vi.fn(() => 2), costAfter: vi.fn(() => 3) };
    expect((await start(callbacks).fetch()).headers.get("RateLimit")).toMatch(
      /"requests";r=7;.*"tokens";r=99997;/,
    );
    for (const callback of Object.values(callbacks)) {
      expect(callback).toHaveBeenCalledOnce();
    }
  });
});

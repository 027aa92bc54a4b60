/** A middleware's functions are called for each rule, and can treat the rules differently. */
import { describe, expect, it } from "vitest";
import type { CallbackInfo } from "../../presets/library.ts";
import { type App, type Callbacks, FRAMEWORKS, freshApp } from "./fresh-app.ts";
import { createRule } from "./fresh-worker.ts";

const createRules = (window = "30d") => {
  const exact = { window, algorithm: "sliding-window", exact: true };
  return { requests: createRule({ ...exact, limit: 10 }), tokens: createRule({ ...exact, limit: 100_000 }) };
};

describe.each(Object.entries(FRAMEWORKS))("%s", (_, createFetch) => {
  const start = (callbacks: Callbacks, rules = createRules()): App =>
    freshApp(createFetch({ rules }, callbacks));
  const send = async (app: App, count: number, path = "/"): Promise<Response[]> => {
    const responses: Response[] = [];
    while (responses.length < count) {
      responses.push(await app.fetch(path));
    }
    return responses;
  };

  it("allows exactly 10 of 12 requests under a token budget of 100,000 and 10 requests a minute", async () => {
    const app = start({ cost: (_context, { rule }) => (rule === "tokens" ? 900 : 1) }, createRules("1m"));
    const responses = await send(app, 12);
    expect(responses.map(({ status }) => status)).toEqual([...Array(10).fill(200), 429, 429]);
    expect(responses[0]?.headers.get("RateLimit")).toMatch(/"requests";r=9;.*"tokens";r=99100;/);
  });

  it("charges each rule what costAfter returns for it", async () => {
    const app = start({
      costAfter: (_response, _context, { rule }) => (rule === "tokens" ? 700 : 1),
    });
    expect((await send(app, 2))[1]?.headers.get("RateLimit")).toMatch(/"requests";r=8;.*"tokens";r=98600;/);
  });

  it("skips single rules", async () => {
    const app = start({
      skip: (_context, { request, rule }) => rule === "tokens" && !request.url.endsWith("/chat"),
    });
    expect((await app.fetch("/other")).headers.get("RateLimit")).not.toContain("tokens");
    expect((await app.fetch("/chat")).headers.get("RateLimit")).toMatch(/"requests";r=8;.*"tokens";r=99999;/);
  });

  it("passes env and ctx", async () => {
    const seen: unknown[] = [];
    const record = ({ env, ctx }: CallbackInfo): undefined => {
      seen.push([(env as { DEBUG_HEADERS: string }).DEBUG_HEADERS, typeof ctx.waitUntil]);
    };
    await start({
      rules: {
        requests: {
          skip: (_context, info) => record(info) ?? false,
          cost: (_context, info) => record(info) ?? 1,
          key: (_context, info) => record(info),
          plan: (_context, info) => record(info),
          limit: (_context, info) => record(info),
          costAfter: (_response, _context, info) => record(info),
        },
      },
    }).fetch();
    expect(seen).toEqual(Array(6).fill(["true", "function"]));
  });
});

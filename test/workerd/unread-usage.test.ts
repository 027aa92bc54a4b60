/** What a request is charged, and what is logged, if its response reports no usage. */
import { afterEach, describe, expect, it, vi } from "vitest";
import { createLimiter } from "../../presets/core.ts";
import { readTokenUsage, trackTokenUsage } from "../../presets/llm.ts";
import { ERROR_STREAMS, formatEvents, OPENAI_CHAT } from "../llm-streams.ts";
import { type App, freshApp, getFetch } from "./fresh-app.ts";

afterEach(() => void vi.restoreAllMocks());

const BUDGET = { limit: 100_000, window: "1h", exact: true, deadline: "10s" } as const;
const NO_USAGE = formatEvents({ type: "text-delta", delta: "Hi" }, "[DONE]");

const stream = (body: BodyInit, status = 200): Response =>
  new Response(body, { status, headers: { "Content-Type": "text/event-stream" } });

/** A request for /probe is free, and shows the remaining quota. */
const withProbe =
  (model: () => Response) =>
  ({ url }: Request): Response =>
    url.endsWith("/probe") ? Response.json({ usage: { total_tokens: 0 } }) : model();

const APPS = {
  costAfter: (model: () => Response): App =>
    freshApp(
      getFetch(
        createLimiter({ rules: { tokens: BUDGET }, headers: "draft-10" }).protect(
          withProbe(model),
          "tokens",
          {
            cost: () => 8_000,
            costAfter: async (_response, _request, { body }) => (await readTokenUsage(body))?.totalTokens,
          },
        ),
      ),
    ),
  "cost.by": (model: () => Response): App => {
    const cost = { by: "response-json:usage.total_tokens", hold: 8_000, max: 8_000 } as const;
    const limiter = createLimiter({ rules: { tokens: { ...BUDGET, cost } }, headers: "draft-10" });
    return freshApp(getFetch(limiter.protect(withProbe(model), "tokens")));
  },
};

async function getCharged(app: App): Promise<number> {
  const response = await app.fetch("/probe");
  await response.text();
  return 100_000 - Number(/;r=(\d+)/.exec(response.headers.get("RateLimit") ?? "")?.[1]);
}

function watchProblems(): () => readonly string[] {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => undefined);
  return () =>
    warn.mock.calls
      .map(([line]) => JSON.parse(line))
      .filter(({ event }) => event === "unread-cost")
      .map(({ rule, problem }) => `${rule}: ${problem}`);
}

describe.each(Object.entries(APPS))("%s", (_name, createApp) => {
  it("charges nothing for a stream that has only an error", async () => {
    const getProblems = watchProblems();
    const bodies = [ERROR_STREAMS.chat, OPENAI_CHAT.events.join("")];
    const app = createApp(() => stream(bodies.shift() ?? ""));
    for (const _ of [1, 2]) {
      await (await app.fetch()).text();
    }
    await vi.waitFor(async () => expect(await getCharged(app)).toBe(100));
    expect(getProblems()).toEqual([]);
  });

  it("logs once that streams report no usage", async () => {
    const getProblems = watchProblems();
    const app = createApp(() => stream(NO_USAGE));
    for (const _ of [1, 2]) {
      await (await app.fetch()).text();
    }
    await vi.waitFor(async () => expect(await getCharged(app)).toBe(16_000));
    expect(getProblems()).toEqual([expect.stringMatching(/^tokens: .* was charged/)]);
  });

  it("logs that a client disconnected before the usage", async () => {
    const getProblems = watchProblems();
    const app = createApp(() => stream(new ReadableStream()));
    await (await app.fetch()).body?.cancel();
    const problem = expect.stringMatching(/cut short.*reserved cost was charged/);
    await vi.waitFor(() => expect(getProblems()).toEqual([problem]));
  });

  it("charges nothing for a handler that throws", async () => {
    const getProblems = watchProblems();
    const app = createApp(() => {
      throw new Error("no model");
    });
    await expect(app.fetch()).rejects.toThrow("no model");
    expect(await getCharged(app)).toBe(0);
    expect(getProblems()).toEqual([]);
  });

  it("logs nothing for a response that has no body", async () => {
    const getProblems = watchProblems();
    const app = createApp(() => new Response(null, { status: 204 }));
    await app.fetch();
    await getCharged(app);
    expect(getProblems()).toEqual([]);
  });
});

it.each([
  ["a provider's 500", () => stream("Internal error", 500), 0],
  ["a provider's 503 without a body", () => new Response(null, { status: 503 }), 0],
  ["an error status with a usage", () => stream(OPENAI_CHAT.events.join(""), 400), 100],
  ["a stream that has only an error", () => stream(ERROR_STREAMS.anthropic), 0],
  ["a stream without a usage", () => stream(NO_USAGE), undefined],
])("trackTokenUsage reports the tokens of %s", async (_, model, totalTokens) => {
  const { response, usage } = await trackTokenUsage(model());
  await response.text();
  expect((await usage)?.totalTokens).toBe(totalTokens);
});

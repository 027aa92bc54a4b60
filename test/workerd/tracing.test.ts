/** Tracing: the trace context reaches the origin, and Server-Timing reports the latency of the decision. */

import { env } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import { createLimiter } from "../../presets/library.ts";
import { createOrigin } from "./black-box.ts";
import { freshApp, getFetch } from "./fresh-app.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const TRACE = {
  traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
  tracestate: "congo=t61rcWkgMzE,rojo=00f067aa0ba902b7",
};

/** Creates a Worker in front of an origin that records the headers it receives. */
async function withOrigin(vars: Record<string, unknown>, responseHeaders: HeadersInit = {}) {
  const { ORIGIN, received } = createOrigin(responseHeaders);
  return { worker: await freshWorker({ ...vars, ORIGIN }), received };
}

describe("the trace context", () => {
  it.each([
    ["a rule matches", { test: createRule() }],
    ["a rule tags the request", { test: createRule({ limit: 1, threshold: 1, action: { kind: "tag" } }) }],
    ["no rule matches", { test: createRule({ match: { path: "/other" } }) }],
  ])("reaches the origin unchanged if %s", async (_, RULES) => {
    const { worker, received } = await withOrigin({ RULES });
    for (let sent = 0; sent < 2; sent += 1) {
      await worker.fetch("/", { headers: TRACE });
    }
    for (const headers of received) {
      expect([headers.get("traceparent"), headers.get("tracestate")]).toEqual(Object.values(TRACE));
    }
    expect(received.length).toBe(2);
  });
});

describe("SERVER_TIMING = true", () => {
  const on = { SERVER_TIMING: "true" };
  const RULES = { test: createRule({ limit: 4, threshold: 3, grace: 0 }) };

  it("reports how each request was decided, and the duration in milliseconds", async () => {
    const { worker } = await withOrigin({ ...on, RULES });
    const timings: (string | null)[] = [];
    for (let sent = 0; sent < 6; sent += 1) {
      timings.push((await worker.fetch("/")).headers.get("Server-Timing"));
    }
    const decided = (how: string) =>
      expect.stringMatching(new RegExp(`^onecount;desc="${how}";dur=\\d+(\\.\\d)?$`));
    expect(timings).toEqual(["credit", "credit", "owner", "owner", "owner", "blocked"].map(decided));
  });

  it("includes the owner's latency", async () => {
    const clock = Date.now;
    let ahead = 0;
    vi.spyOn(Date, "now").mockImplementation(() => clock() + ahead);
    const slow = {
      getByName: (name: string) => ({
        ask: async (frame: Uint8Array) => {
          ahead += 1_500;
          return env.KEY_OWNER.getByName(name).ask(frame);
        },
      }),
    };
    const rules = { test: createRule({ threshold: 1, deadline: "10s" }) };
    const { worker } = await withOrigin({ ...on, KEY_OWNER: slow, RULES: rules });
    const timing = (await worker.fetch("/")).headers.get("Server-Timing") ?? "";
    expect(Number(/dur=(.*)$/.exec(timing)?.[1])).toBeGreaterThanOrEqual(1_500);
  });

  it("appends to the origin's Server-Timing header", async () => {
    const { worker } = await withOrigin({ ...on, RULES }, { "Server-Timing": "db;dur=53" });
    const timing = (await worker.fetch("/")).headers.get("Server-Timing");
    expect(timing).toMatch(/^db;dur=53, onecount;desc="credit";dur=\d/);
  });

  it("works in a middleware, also with a response from onDenied", async () => {
    const onDenied = () => new Response("no", { status: 420, headers: { "Server-Timing": "own" } });
    const fetch = () => new Response("site", { headers: { "Server-Timing": "site" } });
    const app = createLimiter({ rules: { test: createRule({ limit: 1, threshold: 1 }) } }).protect(
      { fetch },
      { onDenied },
    );
    const { fetch: send } = freshApp(getFetch(app), on);
    const timings = [await send(), await send()].map(({ headers }) => headers.get("Server-Timing"));
    expect(timings[0]).toMatch(/^site, onecount;desc="owner";dur=\d/);
    expect(timings[1]).toMatch(/^own, onecount;desc="(owner|blocked)";dur=\d/);
  });

  it("is not the default", async () => {
    const { worker } = await withOrigin({ RULES });
    expect((await worker.fetch("/")).headers.has("Server-Timing")).toBe(false);
  });
});

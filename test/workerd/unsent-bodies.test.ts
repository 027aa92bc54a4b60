/** A body that is never sent costs no bytes and holds no concurrency slot. */
import { Hono } from "hono";
import { AutoRouter, Router } from "itty-router";
import { describe, expect, it, vi } from "vitest";
import { rateLimit } from "../../presets/hono.ts";
import { rateLimit as ittyRateLimit } from "../../presets/itty.ts";
import { createLimiter, type LimiterOptions } from "../../presets/library.ts";
import { freshApp, getFetch } from "./fresh-app.ts";
import { createRule } from "./fresh-worker.ts";

const ONE_SLOT = {
  rules: {
    slots: { match: { path: "/**" }, algorithm: "concurrent", limit: 1, hold_max: "10m", deadline: "10s" },
  },
} as const;
const byBytes = (cost: object): LimiterOptions => ({
  rules: { test: createRule({ limit: 1_000, threshold: 1, cost }) },
});
const getRemaining = ({ headers }: Response): number =>
  Number(/;r=(\d+)/.exec(headers.get("RateLimit") ?? "")?.[1]);

function respond({ url }: { readonly url: string }): Response {
  const headers = { "Content-Length": "300" };
  if (url.endsWith("/204") || url.endsWith("/304")) {
    return new Response(null, { status: Number(url.slice(-3)), headers });
  }
  if (url.endsWith("/endless")) {
    return new Response(new ReadableStream());
  }
  return new Response("x".repeat(300), url.endsWith("/undeclared") ? {} : { headers });
}

const FRAMEWORKS = {
  plain: (options: LimiterOptions) => getFetch(createLimiter(options).protect(respond)),
  Hono: (options: LimiterOptions) =>
    getFetch(new Hono().use(rateLimit(createLimiter(options))).all("*", (c) => respond(c.req))),
  itty: (options: LimiterOptions) =>
    AutoRouter({ ...ittyRateLimit(createLimiter(options)) }).all("*", respond).fetch,
};

describe.each(Object.entries(FRAMEWORKS))("%s", (_name, create) => {
  it("charges the bytes of a response only if they are sent", async () => {
    const app = freshApp(create(byBytes({ by: "response-header:content-length", hold: 1, max: 900 })));
    const remaining = [
      await app.fetch("/", { method: "HEAD" }),
      await app.fetch("/204"),
      await app.fetch("/304"),
      await app.fetch("/"),
      await app.fetch("/undeclared"),
    ].map(getRemaining);
    expect(remaining).toEqual([1_000, 1_000, 1_000, 700, 400]);
  });

  it("charges the Content-Length of a PUT request, and ignores that header in a HEAD request", async () => {
    const app = freshApp(create(byBytes({ by: "header:content-length", max: 900 })));
    const headers = { "Content-Length": "300" };
    expect(getRemaining(await app.fetch("/", { method: "HEAD", headers }))).toBe(999);
    expect(getRemaining(await app.fetch("/", { method: "PUT", headers, body: "x".repeat(300) }))).toBe(699);
  });

  it("rejects an upload above max with 413, and neither charges it nor bans the client", async () => {
    const cost = { by: "header:content-length", max: 900 };
    const rules = { test: createRule({ limit: 1_000, threshold: 1, block_for: "1h", cost }) };
    const app = freshApp(create({ rules }));
    const upload = (bytes: number) =>
      app.fetch("/", { method: "PUT", headers: { "Content-Length": `${bytes}` }, body: "x".repeat(bytes) });
    expect([(await upload(901)).status, (await upload(90_000)).status]).toEqual([413, 413]);

    const allowed = await upload(900);
    expect([allowed.status, getRemaining(allowed)]).toEqual([200, 100]);
  });

  it.each([
    ["HEAD", "/"],
    ["HEAD", "/endless"],
    ["GET", "/204"],
    ["GET", "/304"],
    ["GET", "/endless"],
  ])("releases the slot of %s %s although the body is never read", async (method, path) => {
    const app = freshApp(create(ONE_SLOT));
    expect((await app.fetch(path, { method })).status).not.toBe(429);
    // On a busy machine the owner may reject a request before it learns of the release. A leaked slot would last ten minutes.
    await vi.waitFor(async () => expect((await app.fetch()).status).toBe(200));
  });
});

it("keeps the slot for as long as a client reads the body", async () => {
  const app = freshApp(FRAMEWORKS.plain(ONE_SLOT));
  const reader = (await app.fetch("/endless")).body?.getReader();
  expect((await app.fetch()).status).toBe(429);
  await reader?.cancel();
  expect((await app.fetch()).status).toBe(200);
});

it("releases the slot if an itty route returns a value that is formatted later", async () => {
  const router = Router({ ...ittyRateLimit(createLimiter(ONE_SLOT)) }).all("*", () => ({ ok: true }));
  const app = freshApp(async (...args) => {
    const result = await router.fetch(...args);
    return result instanceof Response ? result : Response.json(result);
  });
  expect([(await app.fetch()).status, (await app.fetch()).status]).toEqual([200, 200]);
});

it.each([
  ["an endless body", () => new Response(new ReadableStream())],
  ["a WebSocket", () => new Response(null, { status: 101, webSocket: new WebSocketPair()[0] })],
])("releases the slot of a disconnected client when the handler returns %s", async (_, respondLate) => {
  const handle = (request: Request) => (request.signal.aborted ? respondLate() : respond(request));
  const limited = getFetch(createLimiter(ONE_SLOT).protect(handle));
  const app = freshApp(async (...args) => Response.json((await limited(...args)).status));
  await app.fetch("/", { signal: AbortSignal.abort() });
  expect(await (await app.fetch()).json()).toBe(200);
});

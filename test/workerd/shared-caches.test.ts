/** A shared cache must never serve one client's quota to other clients. */
import { Hono } from "hono";
import { expect, it } from "vitest";
import { rateLimit } from "../../presets/hono.ts";
import { createLimiter } from "../../presets/library.ts";
import { freshApp, getFetch } from "./fresh-app.ts";
import { createRule } from "./fresh-worker.ts";

const PAST = "Thu, 01 Jan 2004 00:00:00 GMT";
const FUTURE = "Thu, 01 Jan 2099 00:00:00 GMT";
const control = (value: string) => ({ "Cache-Control": value });

/** Returns the names of the headers that the limiter adds to a response with these headers. */
async function getAddedHeaders(headers: Record<string, string>): Promise<string[]> {
  const handler = createLimiter({ rules: { test: createRule() }, headers: "both" }).protect(
    () => new Response(null, { headers }),
  );
  const response = await freshApp(getFetch(handler), { SERVER_TIMING: "true" }).fetch();
  return [...response.headers.keys()].filter((name) => !new Headers(headers).has(name));
}

it.each<Record<string, string>>([
  ...["public", "PUBLIC, Max-Age=60", "public, max-age=0, must-revalidate", "public, no-cache"].map(control),
  ...["max-age=60", 'max-age="60"', "s-maxage=60", "max-age=0, s-maxage=60"].map(control),
  ...["max-age=0, stale-while-revalidate=60", "max-age=0, stale-if-error=60"].map(control),
  ...['private="Set-Cookie, no-store", max-age=60', 'no-cache="Set-Cookie", max-age=60'].map(control),
  { Expires: FUTURE },
  { Expires: FUTURE, ...control("no-transform") },
  { Expires: "Fri, 02 Jan 2004 00:00:00 GMT", Date: PAST },
  { "CDN-Cache-Control": "max-age=60", ...control("no-store") },
  { "Cloudflare-CDN-Cache-Control": "max-age=60", "CDN-Cache-Control": "no-store", ...control("private") },
  { "Cloudflare-CDN-Cache-Control": "no-store", ...control("max-age=60") },
  { "Surrogate-Control": "max-age=60;edge" },
])("a response with %j gets no per-client headers", async (headers) => {
  expect(await getAddedHeaders(headers)).toEqual([]);
});

it.each<Record<string, string>>([
  {},
  { ETag: '"v1"' },
  ...["private", "private, max-age=60", "private, s-maxage=60", "no-store", "public, no-store"].map(control),
  ...["no-cache", "no-cache, max-age=60", "max-age=0", "s-maxage=0, max-age=60", "no-transform", ""].map(
    control,
  ),
  ...[PAST, "0", "-1", "soon"].map((Expires) => ({ Expires })),
  { Expires: FUTURE, ...control("max-age=0") },
  { Expires: FUTURE, ...control("private") },
  { "CDN-Cache-Control": "no-store" },
])("a response with %j keeps its quota headers", async (headers) => {
  expect(await getAddedHeaders(headers)).toEqual(
    expect.arrayContaining(["ratelimit", "x-ratelimit-remaining", "server-timing"]),
  );
});

it("a 429 stays uncacheable if an earlier Hono middleware has set caching headers", async () => {
  const app = new Hono();
  app.use(async (c, next) => {
    c.res.headers.set("Cache-Control", "public, max-age=60");
    c.res.headers.set("CDN-Cache-Control", "max-age=60");
    await next();
  });
  app.use(rateLimit(createLimiter({ rules: { test: createRule({ limit: 1, threshold: 1 }) } })));
  app.get("/", (c) => c.text("page"));
  const limitedApp = freshApp(getFetch(app));
  expect((await limitedApp.fetch()).headers.has("RateLimit")).toBe(false);
  const { status, headers } = await limitedApp.fetch();
  expect([status, headers.get("Cache-Control"), headers.get("CDN-Cache-Control")]).toEqual([
    429,
    "no-store",
    null,
  ]);
});

it("a cacheable response from onDenied gets no per-client headers", async () => {
  const onDenied = () => new Response("a fallback page", { headers: control("public, max-age=60") });
  const handler = createLimiter({ rules: { test: createRule({ limit: 0 }) } }).protect(
    () => new Response("page"),
    { onDenied },
  );
  const { headers } = await freshApp(getFetch(handler), { SERVER_TIMING: "true" }).fetch();
  expect([...headers.keys()]).toEqual(["cache-control", "content-type"]);
});

/** The limiter reuses response heads, and handlers reuse responses. No client may get another client's headers. */
import { expect, it } from "vitest";
import { createLimiter } from "../../presets/library.ts";
import { freshApp } from "./fresh-app.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

it("gives each rejection its own headers, however many identical ones came before", async () => {
  const [a, b] = ["https://a.example", "https://b.example"];
  const worker = await freshWorker({
    RULES: { test: createRule({ limit: 0 }) },
    DEBUG_HEADERS: "false",
    CORS_ORIGINS: [a, b],
  });
  for (const origin of [null, null, null, a, a, a, b, b, b, null]) {
    const { status, headers } = await worker.fetch("/", { headers: origin ? { Origin: origin } : {} });
    const seen = [status, headers.get("Access-Control-Allow-Origin"), headers.get("x-added")];
    expect(seen).toEqual([429, origin, null]);
    headers.set("x-added", "by the handler");
  }
});

const CACHED = "https://site.example/cached";
let shared: Response | undefined;

it.each<[string, () => Promise<Response | undefined>]>([
  ["a new response", async () => new Response("page")],
  ["one response without a body for all", async () => (shared ??= new Response(null, { status: 204 }))],
  ["a response with immutable headers", async () => Response.redirect("https://site.example/other")],
])("reports each client's own quota with %s", async (_, handler) => {
  const { fetch } = createLimiter({ headers: "draft-10" }).protect(handler as () => Promise<Response>);
  const app = freshApp(fetch as never, { RULES: { test: createRule({ limit: 100, exact: true }) } });
  const remaining = [];
  for (const ip of ["203.0.113.1", "203.0.113.1", "203.0.113.2"]) {
    remaining.push((await app.fetch("/", { ip })).headers.get("RateLimit")?.match(/r=(\d+)/)?.[1]);
  }
  expect(remaining).toEqual(["99", "98", "99"]);
});

it("adds no quota to a response from the cache, which other shared caches may store as well", async () => {
  await caches.default.put(CACHED, new Response("page", { headers: { "Cache-Control": "max-age=60" } }));
  const { fetch } = createLimiter().protect(async () => (await caches.default.match(CACHED)) as Response);
  const response = await freshApp(fetch as never, {
    RULES: { test: createRule({ limit: 100, exact: true }) },
  }).fetch();
  expect([await response.text(), response.headers.get("RateLimit")]).toEqual(["page", null]);
});

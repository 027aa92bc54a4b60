/** A client must gain nothing by sending its request as a CORS preflight, and a browser's preflight must still pass. */
import { describe, expect, it } from "vitest";
import { deploy, type Scope, SECOND } from "../support/deployment.ts";

const PREFLIGHT = { Origin: "https://app.example", "Access-Control-Request-Method": "POST" };
const PROXY = { "X-Edge-Node": "fra7" };

type Handler = (request: Request) => Response | Promise<Response>;
type Limiter = ReturnType<Scope["createLimiter"]>;

async function start(rule: object, wrap: (limiter: Limiter, work: Handler) => { fetch: unknown }) {
  let runs = 0;
  const site = await deploy({
    rules: { api: { match: { path: "/*" }, limit: 3, window: "month", ...rule } },
    worker({ createLimiter, rules }) {
      const limiter = createLimiter({ rules });
      return { limiter, fetch: wrap(limiter as Limiter, () => Response.json(++runs)).fetch as Handler };
    },
  });
  const isolate = site.startIsolate();
  /** Returns how often the work runs for 10 requests. */
  const count = async (method: string, headers: object, path = "/", target = isolate): Promise<number> => {
    const before = runs;
    for (let sent = 0; sent < 10; sent += 1)
      await target.fetch(path, { method, headers: { ...PREFLIGHT, ...headers } });
    return runs - before;
  };
  return { site, limiter: isolate.limiter, count };
}

const protect =
  (key?: (request: Request) => string | undefined) =>
  (limiter: Limiter, work: Handler): { fetch: unknown } =>
    limiter.protect(work, key ? { key } : {});

const call = (getKey: (request: Request) => string | Request) => (limiter: Limiter, work: Handler) => ({
  fetch: async (request: Request) =>
    (await limiter.limit("api", getKey(request), { request })).success ? work(request) : new Response(),
});

const readQuery = (request: Request) => new URL(request.url).searchParams.get("key") ?? undefined;

describe.each(["X-Api-Key", "Authorization", "Cookie", "X-Customer"])("with the header %s", (name) => {
  const byHeader = { key: [`header:${name}`] };
  it.each([
    ["a rule for that header", byHeader, protect()],
    ["a key function", {}, protect((request) => request.headers.get(name) ?? undefined)],
    [
      "a key function with a default",
      {},
      protect((request) => (request.headers.has(name) ? "ann" : "guest")),
    ],
    ["a key from an earlier authentication", {}, protect(() => "ann")],
    ["a call with a user's id", {}, call(() => "ann")],
    ["a call with the request", byHeader, call((request) => request)],
  ])("OPTIONS uses the client's own quota under %s", async (_, rule, wrap) => {
    const { count } = await start(rule, wrap);
    expect(await count("OPTIONS", { [name]: "k1" })).toBe(3);
    expect(await count("POST", { [name]: "k1" })).toBe(0);
  });

  it.each(["limited", "banned"])("a %s IP address cannot authenticate", async (state) => {
    const { site, limiter, count } = await start({}, (limiter, work) =>
      limiter.protect((request: Request) => (request.headers.has(name) ? work(request) : new Response())),
    );
    if (state === "banned") await limiter.block("api", "203.0.113.1", "1d");
    else expect(await count("POST", { [name]: "k1" })).toBe(3);
    await site.advance(SECOND);
    expect(await count("OPTIONS", { [name]: "k1" })).toBe(0);
  });
});

it("a call with a user's id counts a browser's preflight too", async () => {
  const { count } = await start(
    {},
    call(() => "ann"),
  );
  expect(await count("OPTIONS", {})).toBe(3);
});

describe.each([
  ["directly", {}],
  ["through an unknown proxy", PROXY],
])("a browser's preflight that arrives %s", (_, headers) => {
  it.each([
    ["a rule for a header", { key: ["header:x-customer"], missing: "deny" }, protect()],
    ["a key function", {}, protect((request) => request.headers.get("X-Customer") ?? undefined)],
    ["a key function with a default", {}, protect((request) => request.headers.get("X-Customer") ?? "guest")],
    ["a key function for the URL", {}, protect(readQuery)],
    ["a call with the request", { key: ["header:x-customer"] }, call((request) => request)],
    ["a call with the IP address", {}, call((request) => request.headers.get("CF-Connecting-IP") as string)],
  ])("passes a limit of 0 under %s", async (_, rule, wrap) => {
    const { count } = await start({ ...rule, limit: 0 }, wrap);
    expect(await count("OPTIONS", headers, "/?key=k1")).toBe(10);
  });

  it.each([
    ["a quota", { key: ["query:key"] }, protect()],
    ["a rate", { key: ["query:key"], limit: 20, window: "1h" }, protect()],
    ["a key function", {}, protect(readQuery)],
    ["a call", { key: ["query:key"] }, call((request) => request)],
  ])("is rejected for a banned key in its URL under %s", async (_, rule, wrap) => {
    const { site, limiter, count } = await start(rule, wrap);
    await limiter.block("api", "k1", "1d");
    await site.advance(5 * SECOND);
    for (const path of ["/?key=k1", "/?key=%6b1", "/?key=k1&key=x"])
      expect(await count("OPTIONS", headers, path, site.startIsolate())).toBe(0);
    expect(await count("OPTIONS", headers, "/?key=k2")).toBe(10);
  });
});

it("Cloudflare's location headers are no credentials", async () => {
  const { count } = await start(
    { limit: 0 },
    protect(() => "guest"),
  );
  const names = ["IPCity", "Region", "Region-Code", "Metro-Code", "Postal-Code", "Timezone"];
  expect(await count("OPTIONS", Object.fromEntries(names.map((name) => [`CF-${name}`, "1"])))).toBe(10);
});

it("the handler sees a proxy's header in the preflight of a client under its limit", async () => {
  const { count } = await start({ limit: 20 }, (limiter, work) =>
    limiter.protect((request: Request) =>
      request.headers.has("X-Edge-Node") ? work(request) : new Response(),
    ),
  );
  expect(await count("OPTIONS", PROXY)).toBe(10);
});

// Copies of the recipe accounts.ts up to 0.7.0 count a list only together with the IP address.
it("a preflight that is part of a key list also counts in the later calls", async () => {
  const { count } = await start({}, (limiter, work) => ({
    async fetch(request: Request) {
      await limiter.peek("api", [request, "ann"]);
      return call((own) => own)(limiter, work).fetch(request);
    },
  }));
  expect([await count("OPTIONS", {}), await count("POST", {})]).toEqual([3, 0]);
});

/** A client must gain nothing by sending its request as a CORS preflight, and a browser's preflight must still pass. */
import { describe, expect, it } from "vitest";
import { deploy, type Scope, SECOND } from "../support/deployment.ts";

const PREFLIGHT = { Origin: "https://app.example", "Access-Control-Request-Method": "POST" };
const PROXY = { "X-Edge-Node": "fra7" };

type Handler = (request: Request) => Response | Promise<Response>;
type Limiter = ReturnType<Scope["createLimiter"]>;

async function start(
  rule: object,
  wrap: (limiter: Limiter, work: Handler) => { fetch: unknown },
  others: object = {},
) {
  let runs = 0;
  const site = await deploy({
    rules: { api: { match: { path: "/*" }, limit: 3, window: "month", ...rule }, ...others },
    worker({ createLimiter, rules }) {
      const limiter = createLimiter({ rules });
      return { limiter, fetch: wrap(limiter as Limiter, () => Response.json(++runs)).fetch as Handler };
    },
  });
  const isolate = site.startIsolate();
  /** Returns how often the work runs for 10 requests. */
  const count = async (method: string, headers: object, path = "/", target = isolate): Promise<number> => {
    const before = runs;
    for (let sent = 0; sent < 10; sent += 1) {
      await target.fetch(path, { method, headers: { ...PREFLIGHT, ...headers } });
    }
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
    ["a key function with a default", {}, protect((request) => request.headers.get(name) ?? "guest")],
    ["a looked-up key, if the rule names the header", byHeader, protect(() => "ann")],
    ["a call with a user's id", {}, call(() => "ann")],
    ["a call with the request", byHeader, call((request) => request)],
  ])("OPTIONS uses the client's own quota under %s", async (_, rule, wrap) => {
    const { count } = await start(rule, wrap);
    expect(await count("OPTIONS", { [name]: "k1" })).toBe(3);
    expect(await count("POST", { [name]: "k1" })).toBe(0);
  });
});

describe.each(["X-Api-Key", "Authorization", "Cookie"])("with the standard credential %s", (name) => {
  it("OPTIONS uses the quota of a looked-up key", async () => {
    const { count } = await start(
      {},
      protect(() => "ann"),
    );
    expect([await count("OPTIONS", { [name]: "k1" }), await count("POST", { [name]: "k1" })]).toEqual([3, 0]);
  });

  it.each(["limited", "banned"])("a %s IP address cannot authenticate", async (state) => {
    const { site, limiter, count } = await start({}, (limiter, work) =>
      limiter.protect((request: Request) => (request.headers.has(name) ? work(request) : new Response())),
    );
    if (state === "banned") {
      await limiter.block("api", "203.0.113.1", "1d");
    } else {
      expect(await count("POST", { [name]: "k1" })).toBe(3);
    }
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
  ["with the headers of Bot Management", { "CF-Bot-Score": "90", "CF-JA4": "t13d" }],
])("a browser's preflight that arrives %s", (_, headers) => {
  it.each([
    ["a rule for a header", { key: ["header:x-customer"], missing: "deny" }, protect()],
    ["a key function", {}, protect((request) => request.headers.get("X-Customer") ?? undefined)],
    ["a key function with a default", {}, protect((request) => request.headers.get("X-Customer") ?? "guest")],
    ["a default from an earlier middleware", {}, protect(() => "guest")],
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
    for (const path of ["/?key=k1", "/?key=%6b1", "/?key=k1&key=x"]) {
      expect(await count("OPTIONS", headers, path, site.startIsolate())).toBe(0);
    }
    expect(await count("OPTIONS", headers, "/?key=k2")).toBe(10);
  });
});

it.each([
  ["a header of Cloudflare", "cf-ja4", { match: { path: "/*" } }],
  ["a proxy's header on another path", "x-edge-node", { match: { path: "/login" } }],
  ["a proxy's header in shadow mode", "x-edge-node", { match: { path: "/*" }, mode: "shadow" }],
])("a preflight stays free if another rule counts by %s", async (_, name, fields) => {
  const other = { key: [`header:${name}`], limit: 100, window: "1m", ...fields };
  for (const wrap of [protect(), call((request) => request)]) {
    const { count } = await start({ key: ["header:x-api-key"], missing: "deny" }, wrap, { other });
    expect(await count("OPTIONS", { [name]: "1" })).toBe(10);
  }
});

it("one rule's credential makes OPTIONS an ordinary request under the other rules", async () => {
  const other = { match: { path: "/*" }, key: ["header:x-customer"], limit: 100, window: "1m" };
  const callBoth = (limiter: Limiter, work: Handler) => ({
    fetch: async (request: Request) =>
      (await limiter.limitAll({ api: request, other: request })).success ? work(request) : new Response(),
  });
  for (const wrap of [protect(), callBoth]) {
    const { count } = await start({ key: ["header:x-team"], missing: "deny" }, wrap, { other });
    expect(await count("OPTIONS", { "X-Customer": "k1" })).toBe(0);
  }
});

it("a key function runs once for a preflight", async () => {
  const seen: (string | null)[] = [];
  const { count } = await start(
    {},
    protect((request) => {
      seen.push(request.headers.get("X-Edge-Node"));
      return "guest";
    }),
  );
  await count("OPTIONS", PROXY);
  expect(seen).toEqual(Array(10).fill("fra7"));
});

it("the handler sees a proxy's header in the preflight of a client over its limit", async () => {
  const { count } = await start({}, (limiter, work) =>
    limiter.protect((request: Request) =>
      request.headers.has("X-Edge-Node") ? work(request) : new Response(),
    ),
  );
  expect([await count("POST", PROXY), await count("OPTIONS", PROXY)]).toEqual([3, 3]);
});

it("a preflight that is part of a key list also counts in the later calls", async () => {
  const { count } = await start({}, (limiter, work) => ({
    async fetch(request: Request) {
      await limiter.peek("api", [request, "ann"]);
      return call((own) => own)(limiter, work).fetch(request);
    },
  }));
  expect([await count("OPTIONS", {}), await count("POST", {})]).toEqual([3, 0]);
});

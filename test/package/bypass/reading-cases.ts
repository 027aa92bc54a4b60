/** Programs for the ways to read a request that no complete sample uses. Each reads it as applications or origins do. */
import { byUser, type Case } from "./case.ts";

type ReadingCase = Case & { readonly code: string };

/** The program has one rule, with a limit of 3. Its work is the call `work()`. */
const createCase = (rule: object, worker: string, fields: Partial<Case>): ReadingCase => ({
  code: `
    import { Hono } from "hono";
    import { getCookie } from "hono/cookie";
    import { createLimiter, toResponse } from "onecount";
    import { rateLimit } from "onecount/hono";
    const limiter = createLimiter();
    const app = new Hono();
    const work = async () => {
      if (probe.getHeader("X-Probe-Slow")) await scheduler.wait(100);
      return new Response("Done");
    };
    /** Reports its cost at the end, which the test's client never waits for. */
    async function* generate() {
      for (const text of ["{", " ", " ", " ", '"tokens":1000}']) {
        yield new TextEncoder().encode(text);
        await scheduler.wait(20);
      }
    }
    export default ${worker};`,
  rule: "api",
  rules: { api: { match: { path: "/*" }, limit: 3, window: "1h", ...rule } },
  allowed: 3,
  work: "work()",
  ...fields,
});

const ANY_ROUTE = 'limiter.protect(app.all("*", async (c) => work()))';
const CALL =
  'app.all("*", async (c) => (await limiter.limit("api", c.req.raw)).success ? work() : c.text("", 429))';

/** The route serves every method, because an attempt counts a preflight too. */
const createAttemptRoute = (work: string): string => `app.all("*", async (c) => {
  const { rejection } = await limiter.attempt({ api: c.req.raw }, () => ${work}, { failed: () => false });
  return rejection ? toResponse(rejection) : c.text("Done");
})`;

/** The limiter cannot tell from its name that this header is a credential. */
const API_KEY = {
  ...byUser((user) => ({ headers: { "X-Customer": user } })),
  when: 'c.req.header("X-Customer") === "ann"',
};

/** An origin may take any one of several header lines. */
const byHeader = (name: string): Partial<Case> => ({
  ...byUser((user) => ({ headers: { [name]: user } })),
  when: `probe.getHeader("${name}").split(", ").includes("ann")`,
});

const BEARER = {
  ...byUser((user) => ({ headers: { Authorization: `Bearer ${user}` } })),
  key: "Bearer ann",
  bystanderKey: "Bearer bob",
  when: 'probe.getBearerToken() === "ann"',
};

const COOKIE = {
  ...byUser((user) => ({ headers: { Cookie: `session=${user}` } })),
  when: 'getCookie(c, "session") === "ann" || probe.getHeader("Cookie").split("; ").includes("session=ann")',
};

const QUERY = {
  ...byUser((user) => ({ target: `/?key=${user}` })),
  when: '[c.req.query("key"), ...new URL(c.req.url).searchParams.getAll("key")].includes("ann")',
  servesPreflights: true,
};

const IP_ALLOWANCE = { getsIpAllowance: true, keepsIp: true };
const PAID = { window: "month", usage: true, block_for: "1d" };

/** These rules have no gap, whichever value the application reads. */
const KEYS: readonly (readonly [part: string, missing: string, fields: Partial<Case>])[] = [
  ["header:x-customer", "deny", byHeader("X-Customer")],
  ["header:x-api-key", "ip", byHeader("X-Api-Key")],
  ["header:authorization", "deny", BEARER],
  ["cookie:session", "deny", COOKIE],
  ["query:key", "ip", QUERY],
];

const ORDER = { request: { headers: { "Content-Type": "application/json" }, body: '{"size":"large"}' } };

export const READING_CASES: Readonly<Record<string, ReadingCase>> = {
  ...Object.fromEntries(
    KEYS.flatMap(([part, missing, fields]) => [
      [
        `${part} in a middleware`,
        createCase({ key: [part], missing, ...PAID }, ANY_ROUTE, { ...fields, isPaid: fields === QUERY }),
      ],
      [`${part} in a call`, createCase({ key: [part], missing, match: false }, CALL, fields)],
    ]),
  ),
  "a cookie without missing = deny": createCase({ key: ["cookie:session"], ...PAID }, ANY_ROUTE, {
    ...COOKIE,
    ...IP_ALLOWANCE,
    isPaid: true,
  }),
  "a header without missing = deny": createCase({ key: ["header:x-customer"], match: false }, CALL, {
    ...byHeader("X-Customer"),
    ...IP_ALLOWANCE,
  }),
  "a bearer token that ends at its first blank": createCase(
    { key: ["header:authorization"], ...PAID },
    ANY_ROUTE,
    {
      ...BEARER,
      when: String.raw`/^[Bb]earer[ \t]+ann([ \t]|$)/.test(probe.getHeader("Authorization"))`,
      isPaid: true,
    },
  ),
  "a user that is looked up from the rule's header": createCase(
    { key: ["header:x-customer"], window: "month" },
    'limiter.protect(app.all("*", (c) => work()), { key: (request) => "id-" + request.headers.get("X-Customer") })',
    { ...API_KEY, key: "id-ann", bystanderKey: "id-bob" },
  ),
  "a header that only a key function reads": createCase(
    { window: "month" },
    'limiter.protect(app.all("*", (c) => work()), { key: (request) => request.headers.get("X-Customer") ?? undefined })',
    API_KEY,
  ),
  "a header that only the authentication reads": createCase(
    { window: "month" },
    `app.all(
      "*",
      (c, next) => (c.set("user", c.req.header("X-Customer")), next()),
      rateLimit(limiter, { key: (c) => c.get("user") }),
      (c) => work(),
    )`,
    API_KEY,
  ),
  "a key from a JSON body": createCase(
    {},
    `limiter.protect(app.all("*", async (c) => work()), {
      key: async (_request, { body }) => (await body.json())?.user,
    })`,
    {
      ...byUser((user) => ({
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify({ user }),
      })),
      bystanderKey: undefined,
      when: '(await c.req.json().catch(() => null))?.user === "ann"',
    },
  ),
  "Hono's routes below a path": createCase(
    { match: { path: "/api/*" } },
    'limiter.protect(app.get("/api/*", () => work()))',
    { request: { target: "/api/reports/7" } },
  ),
  "a parameter in a path": createCase(
    { match: { path: "/reports/:id", methods: ["POST"] } },
    'limiter.protect(app.post("/reports/:id", () => work()))',
    { request: { target: "/reports/7", body: "{}" } },
  ),
  "the method that the origin receives": createCase(
    { match: { methods: ["GET"] } },
    "limiter.protect((request) => fetch(request).then((response) => work()))",
    { when: 'response.headers.get("X-Method") === "GET"' },
  ),
  "a count of successes": createCase({ count: { status: "2xx" } }, ANY_ROUTE, { servesPreflights: true }),
  "a cost that a function returns as text": createCase(
    { limit: 3_000 },
    'limiter.protect(app.get("*", () => work()), { cost: () => "1000" })',
    {},
  ),
  "a cost function that fails for an unusual body": createCase(
    { limit: 3_000, on_failure: "closed" },
    `limiter.protect(app.post("*", () => work()), {
      cost: async (_request, { body }) => ({ large: { price: 1000 } })[(await body.json()).size].price,
      timeoutMs: 10_000,
    })`,
    ORDER,
  ),
  "a cost at the end of a response that is cut off": createCase(
    { limit: 3_000, cost: { by: "response-json:tokens", hold: 1_000, max: 1_000 } },
    'limiter.protect(app.get("*", (c) => c.body(ReadableStream.from(generate()), 200, { "Content-Type": "application/json" })))',
    { work: "ReadableStream.from(generate())" },
  ),
  "a cost at the end of a response, without a hold": createCase(
    { limit: 10_000, cost: { by: "response-json:tokens", max: 1_000 } },
    'limiter.protect(app.get("*", (c) => c.body(ReadableStream.from(generate()), 200, { "Content-Type": "application/json" })))',
    { work: "ReadableStream.from(generate())", allowed: 10 },
  ),
  "a concurrency limit whose work outlasts its client": createCase(
    { algorithm: "concurrent", window: undefined, hold_max: "1h" },
    'limiter.protect(app.get("*", () => work().then(() => scheduler.wait(600_000))))',
    { request: { disconnects: "during-work" }, runsClock: true, waitsForSlots: true },
  ),
  "an attempt that counts successes": createCase(
    { match: false, count: "successes" },
    createAttemptRoute("work()"),
    {},
  ),
  "an attempt whose work fails if its client disconnects": createCase(
    { match: false, count: "successes" },
    createAttemptRoute("work().then(() => c.req.raw.signal.throwIfAborted())"),
    {},
  ),
  "an attempt under a concurrency limit, whose work outlasts its client": createCase(
    { match: false, algorithm: "concurrent", window: undefined, hold_max: "1h" },
    createAttemptRoute("work().then(() => scheduler.wait(600_000))"),
    { request: { disconnects: "during-work" }, runsClock: true, waitsForSlots: true },
  ),
  "a call for each item of a batch": createCase(
    { limit: 10, match: false },
    `app.post("*", async (c) => {
      await Promise.all([1, 2, 3, 4].map(async () => (await limiter.limit("api", c.req.raw)).success && work()));
      return c.text("Done");
    })`,
    { ...ORDER, allowed: 10, batch: 4 },
  ),
};

/** Programs for the ways to read a request that no complete sample uses. Each reads it as applications or origins do. */
import { byUser, type Case } from "./case.ts";

type ReadingCase = Case & { readonly code: string };

/** The program has one rule, with a limit of 3. Its work is the call `work()`. */
const createCase = (rule: object, worker: string, fields: Partial<Case>): ReadingCase => ({
  code: `
    import { Hono } from "hono";
    import { getCookie } from "hono/cookie";
    import { createLimiter } from "onecount";
    import { rateLimit } from "onecount/hono";
    const limiter = createLimiter();
    const app = new Hono();
    const work = async () => {
      if (probe.getHeader("X-Probe-Slow")) await scheduler.wait(100);
      return new Response("Done");
    };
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

/** The limiter cannot tell from its name that this header is a credential. */
const API_KEY = {
  ...byUser((user) => ({ headers: { "X-Customer": user } })),
  when: 'c.req.header("X-Customer") === "ann"',
};

const KEYS: Readonly<Record<string, Partial<Case>>> = {
  // An origin may take any one of several header lines.
  "header:x-customer": { ...API_KEY, when: 'probe.getHeader("X-Customer").split(", ").includes("ann")' },
  "header:authorization": {
    ...byUser((user) => ({ headers: { Authorization: `Bearer ${user}` } })),
    key: "Bearer ann",
    when: 'probe.getBearerToken() === "ann"',
  },
  "cookie:session": {
    ...byUser((user) => ({ headers: { Cookie: `session=${user}` } })),
    when: 'getCookie(c, "session") === "ann" || probe.getHeader("Cookie").split("; ").includes("session=ann")',
  },
  "query:key": {
    ...byUser((user) => ({ target: `/?key=${user}` })),
    when: '[c.req.query("key"), ...new URL(c.req.url).searchParams.getAll("key")].includes("ann")',
    servesPreflights: true,
  },
};

export const READING_CASES: Readonly<Record<string, ReadingCase>> = {
  ...Object.fromEntries(
    Object.entries(KEYS).flatMap(([part, fields]) => [
      [`${part} in a middleware`, createCase({ key: [part], window: "month" }, ANY_ROUTE, fields)],
      [`${part} in a call`, createCase({ key: [part], match: false }, CALL, fields)],
    ]),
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
};

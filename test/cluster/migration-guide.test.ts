/**
 * Runs the examples of the migration guide. The original programs run in Node with the real packages, and the
 * migrated ones in workerd. Both must respond alike. Upstash needs its hosted service, so its expected results come
 * from the documentation of @upstash/ratelimit 2.2.3.
 */
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { Hono } from "hono";
import { afterAll, describe, expect, it } from "vitest";
import { type Outcome, RateLimiterClient } from "../../client/index.ts";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import {
  type Case,
  EXPRESS,
  EXPRESS_BEFORE,
  HONO,
  HONO_BEFORE,
  type TestRequest,
  type TestResponse,
  toHonoOption,
} from "./migration-guide/cases.ts";
import { load } from "./migration-guide/load-module.ts";
import { getSection, listPrograms, parseTable } from "./migration-guide/parse-guide.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

type Listening = { listen(port: number, host: string, ready: () => void): Server };
type Fetch = (request: TestRequest) => Promise<TestResponse>;

const [express, hono, upstash] = ["express-rate-limit", "hono-rate-limiter", "Upstash"].map(getSection) as [
  string,
  string,
  string,
];
const EXPRESS_ROWS = parseTable(express, "Before", "With Onecount");
const HONO_TABLE = [
  ...EXPRESS_ROWS.map(([before = "", after = ""]) => [toHonoOption(before), after]),
  ...parseTable(hono, "Before", "With Onecount"),
];
const HONO_ROWS = Object.keys(HONO).map((option) => {
  const row = HONO_TABLE.find(([before]) => before === option);
  if (row === undefined) {
    throw new Error(`the guide has no replacement for ${option}`);
  }
  return row;
});
const CALLS = parseTable(upstash, "Upstash", "In a Worker", "With `RateLimiterClient`");
const LIMITS = parseTable(upstash, "Algorithm", "Rule");

/** The handler of every app. The query sets its status and its header `x-cache`. */
const RESPOND = `(url) => {
  const { searchParams } = new URL(url, "http://site");
  const status = Number(searchParams.get("status") ?? 200);
  return ["hello", { status, headers: { "x-cache": searchParams.get("cache") ?? "" } }];
}`;

/** A Worker with one limiter for each table row. The header `x-row` selects the limiter. */
const buildRowsWorker = (rows: readonly (readonly string[])[], base: string, limited: string): string => `
  import { createLimiter } from "onecount";
  export { KeyOwner } from "onecount";
  const respond = ${RESPOND};
  ${limited}
  const sites = [${rows.map(([, after = ""], index) => {
    const headers = after.startsWith("headers:") ? after : base;
    const option = /^(?:onDenied|costAfter):/.test(after) ? after : "";
    const rule = after === headers || after === option ? "" : after;
    const limiter = `createLimiter({ ${headers}, rules: { "row-${index}": { limit: 2, window: "1h", deadline: "10s", ${rule} } } })`;
    return `limited(${limiter}, "row-${index}", { ${option} })`;
  })}];
  export default {
    fetch: (request, env, ctx) => sites[Number(request.headers.get("x-row"))].fetch(request, env, ctx),
  };`;

const EXPRESS_AFTER = `
  const limited = (limiter, name, options) =>
    limiter.protect((request) => new Response(...respond(request.url)), name, options);`;
const HONO_AFTER = `
  import { Hono } from "hono";
  import { rateLimit } from "onecount/hono";
  const limited = (limiter, name, options) => {
    const app = new Hono();
    app.use(rateLimit(limiter, name, options));
    app.all("*", (c) => new Response(...respond(c.req.url)));
    return app;
  };`;

const EXPRESS_ROWS_BEFORE = `
  import express from "express";
  import { rateLimit } from "express-rate-limit";
  const respond = ${RESPOND};
  const app = express();
  app.set("trust proxy", 1);
  const base = { windowMs: 3_600_000, limit: 2, validate: false };
  const rows = [${EXPRESS_ROWS.map(([before]) => `{ ${before} }`)}];
  rows.forEach((options, at) =>
    app.use(\`/\${at}\`, rateLimit({ ...base, ...options }), (request, response) => {
      const [body, { status, headers }] = respond(request.url);
      response.status(status).set(headers).send(body);
    }),
  );
  export default app;`;
const HONO_ROWS_BEFORE = `
  import { Hono } from "hono";
  import { rateLimiter } from "hono-rate-limiter";
  const respond = ${RESPOND};
  const base = { windowMs: 3_600_000, limit: 2, keyGenerator: (c) => c.req.header("cf-connecting-ip") };
  export default [${HONO_ROWS.map(([before]) => `{ ${before} }`)}].map((options) => {
    const app = new Hono();
    app.use(rateLimiter({ ...base, ...options }));
    // hono-rate-limiter loses its headers if a route creates its response without the context.
    app.all("*", (c) => c.body(...respond(c.req.url)));
    return app;
  });`;

const TOKEN = "a token of a test";
const RULES = LIMITS.map(([, rule], index) => `"row-${index}": { deadline: "10s", ${rule} }`);
const [expressAfter = ""] = listPrograms(express);
const [honoAfter = ""] = listPrograms(hono);
const [upstashAfter = "", upstashClient = ""] = listPrograms(upstash);
/** Makes the call that the query parameter `call` selects, and returns its result. */
const WORKER_CALLS = `
  import { createLimiter } from "onecount";
  export { KeyOwner } from "onecount";
  const limiter = createLimiter({ rules: { user: { limit: 3, window: "1h", deadline: "10s" } } });
  const calls = [${CALLS.map(([, call]) => `(rule, id, request) => ${call}`)}];
  export default {
    fetch: async (request) => Response.json(await calls[new URL(request.url).searchParams.get("call")]("user", "ann", request)),
  };`;

async function listen(app: Listening): Promise<string> {
  const server = await new Promise<Server>((resolve) => {
    const started: Server = app.listen(0, "127.0.0.1", () => resolve(started));
  });
  afterAll(() => {
    server.close();
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const loadApp = async <T>(name: string, code: string): Promise<T> =>
  (await load<{ default: T }>(name, code)).default;
const before = {
  express: await listen(await loadApp("express", EXPRESS_BEFORE)),
  expressRows: await listen(await loadApp("express-rows", EXPRESS_ROWS_BEFORE)),
  hono: await loadApp<Hono>("hono", HONO_BEFORE),
  honoRows: await loadApp<readonly Hono[]>("hono-rows", HONO_ROWS_BEFORE),
};

/** The same app without its limiter. */
const bare = EXPRESS_BEFORE.replace(/^app\.use\(rateLimit.*\n/m, "");
const { rules } = await load<{ rules: object }>("rules", `export const rules = { ${RULES} };`);
const DEPLOYABLE = 'export * from "onecount/worker"; export { default } from "onecount/worker";';
const user = { limit: 3, window: "1h", deadline: "10s" };
const createWorker = (code: string, variables: object = {}): WorkerSpec => ({
  code,
  classes: ["KeyOwner"],
  variables: { KEY_SECRET: "0123456789abcdef", ...variables },
});
/** Maps the package's entry points to their source files. */
const ALIAS = Object.entries(ENTRIES).map(([name, source]) => [
  ...[name === "index" ? "onecount" : `onecount/${name}`, join(ROOT, source)],
]);
const urls = await startWorkers(
  {
    express: createWorker(expressAfter),
    "express-rows": createWorker(buildRowsWorker(EXPRESS_ROWS, 'headers: "legacy"', EXPRESS_AFTER)),
    hono: createWorker(honoAfter),
    "hono-rows": createWorker(buildRowsWorker(HONO_ROWS, 'headers: "draft-6"', HONO_AFTER)),
    upstash: createWorker(upstashAfter),
    "upstash-calls": createWorker(WORKER_CALLS),
    api: createWorker(DEPLOYABLE, { RULES: { user, ...rules }, ADMIN_TOKEN: TOKEN }),
  },
  {
    alias: { ...Object.fromEntries(ALIAS), hono: join(ROOT, "node_modules/hono") },
    externalAddress: await listen(await loadApp("express-bare", bare)),
  },
);

const readResponse = async (response: Response): Promise<TestResponse> => ({
  status: response.status,
  headers: response.headers,
  body: await response.text(),
});

/** Sends requests with the client's IP address, as a proxy or Cloudflare would. */
const sendTo =
  (url: string, extraHeaders: Readonly<Record<string, string>> = {}): Fetch =>
  async ({ path = "/", ip = "203.0.113.9", headers = {} }) => {
    const allHeaders = { "X-Forwarded-For": ip, "CF-Connecting-IP": ip, ...extraHeaders, ...headers };
    return readResponse(await fetch(url + path, { headers: allHeaders }));
  };
const sendToApp =
  (app: Hono): Fetch =>
  async ({ path = "/", ip = "203.0.113.9", headers = {} }) =>
    readResponse(await app.request(path, { headers: { "CF-Connecting-IP": ip, ...headers } }));

async function runCase(fetch: Fetch, { requests, observe = ({ status }) => status }: Omit<Case, "expected">) {
  const all: unknown[] = [];
  for (const request of requests) {
    all.push(observe(await fetch(request)));
  }
  return all;
}

const SIX: readonly TestRequest[] = Array(6).fill({});

describe("express-rate-limit", () => {
  it("the migrated program responds like the original", async () => {
    const observe = ({ status, headers, body }: TestResponse) => [
      status,
      headers.get("X-RateLimit-Remaining"),
      status === 200 && body,
    ];
    const expected = [...["4", "3", "2", "1", "0"].map((left) => [200, left, "hello"]), [429, "0", false]];
    expect(await runCase(sendTo(`http://${before.express}`), { requests: SIX, observe })).toEqual(expected);
    expect(await runCase(sendTo(urls.express ?? ""), { requests: SIX, observe })).toEqual(expected);
  });

  it.each(EXPRESS_ROWS.map(([option = ""], index) => [option, index] as const))(
    "%s",
    async (option, index) => {
      const testCase = EXPRESS[option] as Case;
      expect(await runCase(sendTo(`http://${before.expressRows}/${index}`), testCase)).toEqual(
        testCase.expected,
      );
      const after = sendTo(urls["express-rows"] ?? "", { "x-row": String(index) });
      expect(await runCase(after, testCase)).toEqual(testCase.expected);
    },
  );
});

describe("hono-rate-limiter", () => {
  it("the migrated program responds like the original", async () => {
    const observe = ({ status, headers, body }: TestResponse) => [
      status,
      headers.get("RateLimit-Remaining"),
      status === 200 && body,
    ];
    const expected = [
      ...["4", "3", "2", "1", "0"].map((left) => [200, left, `${left} left`]),
      [429, "0", false],
    ];
    expect(await runCase(sendToApp(before.hono), { requests: SIX, observe })).toEqual(expected);
    expect(await runCase(sendTo(urls.hono ?? ""), { requests: SIX, observe })).toEqual(expected);
  });

  it.each(HONO_ROWS.map(([option = ""], index) => [option, index] as const))("%s", async (option, index) => {
    const testCase = HONO[option] as Case;
    expect(await runCase(sendToApp(before.honoRows[index] as Hono), testCase)).toEqual(testCase.expected);
    const after = sendTo(urls["hono-rows"] ?? "", { "x-row": String(index) });
    expect(await runCase(after, testCase)).toEqual(testCase.expected);
  });
});

describe("Upstash", () => {
  it("the migrated program limits each user in a Worker", async () => {
    const requests = Array<TestRequest>(4).fill({ headers: { "x-user": "ann" } });
    const observe = ({ status, body }: TestResponse) => [status, body];
    expect(await runCase(sendTo(urls.upstash ?? ""), { requests, observe })).toEqual([
      [200, "2 left"],
      [200, "1 left"],
      [200, "0 left"],
      [429, expect.stringContaining("Rate limit exceeded")],
    ]);
  });

  /** Creates the client with the guide's code. */
  async function createClient(): Promise<RateLimiterClient> {
    const code = `export const make = (RateLimiterClient, token) => ${/new RateLimiterClient.*/.exec(upstashClient)}`;
    const { make } = await load<{ make: (type: unknown, token: string) => RateLimiterClient }>(
      "client",
      code.replace("https://example.com", urls.api ?? "").replace("token }", "token, timeoutMs: 10_000 }"),
    );
    return make(RateLimiterClient, TOKEN);
  }

  it("each call in a Worker has the same effect as Upstash's", async () => {
    const call = async (index: number) => (await fetch(`${urls["upstash-calls"]}/?call=${index}`)).json();
    const [limit, limitTwo, refund, peek, reset, reserve] = [0, 1, 2, 3, 4, 5];
    expect(await call(limit)).toMatchObject({ success: true, limit: 3, remaining: 2 });
    expect(await call(peek)).toMatchObject({ remaining: 2 });
    expect(await call(limitTwo)).toMatchObject({ success: true, remaining: 0 });
    expect(await call(limitTwo)).toMatchObject({ success: false, remaining: 0 });
    expect(await call(refund)).toMatchObject({ remaining: 1 });
    expect(await call(reset)).toMatchObject({ remaining: 3 });
    expect(await call(reserve)).toMatchObject({ success: true, remaining: 2 });
  });

  it("each call of RateLimiterClient has the same effect as Upstash's", async () => {
    const limiter = await createClient();
    type Call = (limiter: RateLimiterClient, rule: string, id: string) => Promise<Outcome>;
    const code = CALLS.map(
      ([before, , after]) => `${JSON.stringify(before)}: (client, rule, id) => ${after}`,
    );
    const { calls } = await load<{ calls: Readonly<Record<string, Call>> }>(
      "calls",
      `export const calls = { ${code} };`,
    );
    const call = (name: string) => (calls[name] as Call)(limiter, "user", "ann");
    const [limit = "", limitTwo = "", refund = "", left = "", reset = "", wait = "", ...others] =
      Object.keys(calls);
    expect(others).toEqual([]);
    expect(await call(limit)).toMatchObject({ kind: "admitted", limit: 3, remaining: 2 });
    expect(await call(left)).toMatchObject({ remaining: 2 });
    expect(await call(limitTwo)).toMatchObject({ kind: "admitted", remaining: 0 });
    expect(await call(limitTwo)).toMatchObject({ kind: "denied", remaining: 0 });
    expect(await call(refund)).toMatchObject({ kind: "adjusted", remaining: 1 });
    expect(await call(reset)).toEqual({ kind: "done" });
    expect(await call(left)).toMatchObject({ remaining: 3 });
    expect(await call(wait)).toMatchObject({ kind: "admitted", remaining: 2 });
  });

  it.each(LIMITS.map(([limit = ""], index) => [limit, index] as const))(
    "the replacement for %s allows a burst of three",
    async (_, index) => {
      const limiter = await createClient();
      const kinds: string[] = [];
      for (const _ of [1, 2, 3, 4]) {
        kinds.push((await limiter.limit({ rule: `row-${index}`, key: "ann" })).kind);
      }
      expect(kinds).toEqual(["admitted", "admitted", "admitted", "denied"]);
    },
  );
});

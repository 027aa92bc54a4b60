/** Runs each file of examples/recipes unchanged, in front of an origin. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, expect, it } from "vitest";
import { ENTRIES, ROOT } from "../../scripts/entries.ts";
import { STREAMS } from "../llm-streams.ts";
import { startWorkers } from "./workers.ts";

/** One server acts as the origin, the language model and Turnstile. The Workers can reach nothing else. */
const external = createServer(async (request, response) => {
  const sent = await text(request);
  const { pathname, searchParams } = new URL(request.url ?? "", "http://site");
  const usage = { input_tokens: 50_000, output_tokens: 10_000 };
  const success = sent === "secret=of-turnstile&response=solved";
  if (searchParams.has("hold")) {
    await new Promise((release) => external.emit("held", release));
  }
  if (searchParams.has("retry")) {
    response.setHeader("Retry-After", `${searchParams.get("retry")}`);
  }
  const stream = STREAMS.find(({ name }) => name === searchParams.get("stream"));
  if (stream !== undefined) {
    response.setHeader("Content-Type", "text/event-stream");
    for (const event of stream.events) {
      response.write(event);
    }
    return void response.end();
  }
  response.statusCode = Number(searchParams.get("status") ?? 200);
  response.end(JSON.stringify(pathname.endsWith("siteverify") ? { success } : { usage, sent }));
}).listen(0, "127.0.0.1");
external.on("upgrade", ({ headers }, socket) => {
  const accept = createHash("sha1")
    .update(`${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`)
    .digest("base64");
  socket.on("error", () => {});
  socket.end(
    `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`,
  );
});
await once(external, "listening");
afterAll(() => void external.close());

const FOLDER = join(ROOT, "examples/recipes/src");
/** Only Cloudflare can set `request.cf`. Here a header does. */
const buildProgram = (file: string): string => `
  import recipe from ${JSON.stringify(join(FOLDER, file))};
  import { createLimiter } from "onecount";
  export { KeyOwner } from "onecount";
  export default {
    async fetch(request, env, ctx) {
      if (request.headers.has("x-ban"))
        return Response.json(await createLimiter({ rules: { ban: { limit: 1, window: "1m" } } }).block("*", request, "1h"));
      const located = new Request(request, { cf: JSON.parse(request.headers.get("x-cf") ?? "{}") });
      if (!request.headers.has("x-await-background")) return recipe.fetch(located, env, ctx);
      const tasks = [];
      const response = await recipe.fetch(located, env, { waitUntil: (task) => tasks.push(task) });
      await Promise.all(tasks);
      return response;
    },
  };`;
const variables = {
  KEY_SECRET: "of keys",
  TEST_SECRET: "of tests",
  PASS_SECRET: "of passes",
  HEADERS: "draft-10",
  TURNSTILE_SITE_KEY: "site-key",
  TURNSTILE_SECRET: "of-turnstile",
};
/** A title, a function that returns a value of `Retry-After`, and the pause in seconds that it must cause. */
const PAUSES: [string, () => string, number][] = [
  ["a date", () => new Date(Date.now() + 3_600_000).toUTCString(), 3_600],
  ["an invalid value", () => "soon", 60],
  ["a huge value", () => "9".repeat(30), 86_400],
];
const logged: string[] = [];
const urls = await startWorkers(
  Object.fromEntries(
    [
      ...readdirSync(FOLDER).map((file) => [file.replace(".ts", ""), file]),
      // A pause affects all callers, so each of these tests needs its own Worker.
      ...PAUSES.map((_, index) => [`provider${index}`, "provider.ts"]),
    ].map(([name, file = ""]) => [
      name,
      { code: buildProgram(file), variables, classes: ["KeyOwner"], isBound: false },
    ]),
  ),
  {
    externalAddress: `127.0.0.1:${(external.address() as AddressInfo).port}`,
    alias: {
      onecount: join(ROOT, ENTRIES.index),
      "onecount/core": join(ROOT, ENTRIES.core),
      "onecount/llm": join(ROOT, ENTRIES.llm),
      "onecount/hono": join(ROOT, ENTRIES.hono),
    },
    onOutput: (line) => logged.push(line),
  },
);
afterAll(() => expect(logged.filter((line) => /bad-config|-fault|misplaced/.test(line))).toEqual([]));

interface SendOptions {
  readonly from?: number;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | URLSearchParams;
}

/** @param target the recipe's name, followed by a path */
async function send(target: string, { from = 1, headers, ...init }: SendOptions = {}) {
  const [, name = "", path] = /^(\w+)(.*)$/.exec(target) ?? [];
  const all = { "CF-Connecting-IP": `203.0.113.${from}`, ...headers };
  const response = await fetch(`${urls[name]}${path}`, { ...init, headers: all, redirect: "manual" });
  return { status: response.status, headers: response.headers, body: await response.text() };
}

/** Sends up to `max` requests, and returns how many were allowed before the first rejection. */
async function countAllowed(max: number, target: string, sent?: SendOptions): Promise<number> {
  let allowed = 0;
  while (allowed < max && (await send(target, sent)).status === 200) {
    allowed += 1;
  }
  return allowed;
}

it("verified crawlers get a higher limit, and a crawler's User-Agent alone does not", async () => {
  expect(await countAllowed(40, "crawlers/", { headers: { "User-Agent": "Googlebot/2.1" } })).toBe(30);
  for (const cf of [
    { verifiedBotCategory: "Search Engine Crawler" },
    { botManagement: { verifiedBot: true } },
  ]) {
    const { status, headers } = await send("crawlers/", { headers: { "x-cf": JSON.stringify(cf) } });
    expect([status, headers.get("RateLimit-Policy")]).toEqual([200, '"pages";q=300;w=60']);
  }
});

it("requests with the test secret are not counted, and those with a wrong one are", async () => {
  expect(await countAllowed(25, "tests/", { headers: { "x-test-secret": "of tests" } })).toBe(25);
  expect(await countAllowed(25, "tests/", { headers: { "x-test-secret": "a guess" } })).toBe(20);
});

it("health checks pass while their IP address is over the limit, and give no access to other paths", async () => {
  expect(await countAllowed(25, "health/")).toBe(20);
  expect(await countAllowed(25, "health/health")).toBe(25);
  expect((await send("health/health/..%2Fsearch")).status).toBe(429);
  expect((await send("health/health", { method: "POST" })).status).toBe(429);
});

it("each call in a tRPC or GraphQL batch is counted", async () => {
  const calls = (count: number, between: string): string => Array(count).fill("user.get").join(between);
  expect(await countAllowed(5, `batches/trpc/${calls(30, ",")}?batch=1`)).toBe(3);
  expect(await countAllowed(5, `batches/trpc/${calls(30, "%2C")}?batch=1`, { from: 2 })).toBe(3);
  expect(await countAllowed(1, "batches/trpc/logOut", { method: "POST", from: 2 })).toBe(1);
  const list = { method: "POST", body: JSON.stringify(Array(200).fill(7)), from: 2 };
  expect(await countAllowed(1, "batches/trpc/post.deleteMany", list)).toBe(1);
  const batch = (count: number) => ({
    method: "POST",
    body: JSON.stringify(Array(count).fill({ query: "{ me }" })),
  });
  expect(JSON.parse((await send("batches/graphql", batch(10))).body).sent).toBe(batch(10).body);
  expect(await countAllowed(1, "batches/graphql", batch(1))).toBe(0);
  for (const count of [101, 10_000]) {
    expect(await countAllowed(1, "batches/graphql", { ...batch(count), from: 3 })).toBe(0);
  }
  expect(await countAllowed(5, "batches/graphql", { ...batch(40), from: 3 })).toBe(2);
});

it("a budget of $10 pays for responses of 30 cents while a reservation of 50 cents fits, and errors are free", async () => {
  const headers = { Authorization: "Bearer ann" };
  for (let request = 0; request < 3; request += 1) {
    expect((await send("dollars/?status=500", { headers })).status).toBe(500);
  }
  expect(await countAllowed(40, "dollars/", { headers })).toBe(32);
  expect((await send("dollars/")).status).toBe(403);
});

it.each(STREAMS)("the recipes charge what a stream reports: $name", async ({ name, events, usage }) => {
  const headers = { Authorization: `Bearer ${name}` };
  // In hundredths of a cent, with the recipe's prices.
  const { inputTokens, cacheReadTokens: read, cacheWriteTokens: written, outputTokens } = usage;
  const cost = Math.ceil(
    ((inputTokens - read - written) * 3 + read * 0.3 + written * 3.75 + outputTokens * 15) / 100,
  );
  for (let request = 0; request < 20; request += 1) {
    expect((await send(`dollars/?stream=${name}`, { headers })).body).toBe(events.join(""));
  }
  const getQuota = async () => (await send("dollars/?status=500", { headers })).headers.get("RateLimit");
  await expect.poll(getQuota, { timeout: 20_000 }).toContain(`r=${100_000 - 20 * cost};`);

  expect((await send(`streams/?stream=${name}`, { headers })).body).toBe(events.join(""));
  const getRemaining = async () => (await send("streams/quota", { headers })).body;
  await expect.poll(getRemaining, { timeout: 20_000 }).toBe(`${100_000 - usage.totalTokens}`);
});

it("the stream recipe has one budget for all spellings of an API key", async () => {
  await send("streams/", { headers: { Authorization: "Bearer spelled" } });
  const getQuota = (Authorization: string) => send("streams/quota", { headers: { Authorization } });
  await expect.poll(() => getQuota("Bearer spelled"), { timeout: 20_000 }).toMatchObject({ body: "40000" });
  for (const spelling of ["bearer spelled", "BEARER   spelled"]) {
    expect((await getQuota(spelling)).body).toBe("40000");
  }
  for (const invalid of ["spelled", "Bearer spelled x", "Bearer spelled,x"]) {
    expect((await getQuota(invalid)).status).toBe(401);
  }
});

it.each([
  ["streams", 12],
  ["dollars", 20],
])("the recipe %s charges a WebSocket its reservation", async (name, budget) => {
  const headers = {
    Authorization: "Bearer socket",
    Connection: "Upgrade",
    Upgrade: "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": `${"A".repeat(22)}==`,
  };
  const statuses: unknown[] = [];
  while (statuses.length <= budget) {
    const outgoing = get(`${urls[name]}/`, { headers, agent: false });
    const [response] = await Promise.race([once(outgoing, "upgrade"), once(outgoing, "response")]);
    statuses.push(response.statusCode);
    response.socket.destroy();
  }
  expect(statuses).toEqual([...Array(budget).fill(101), 429]);
});

it("a browser over the limit solves a challenge, and then gets its own quota", async () => {
  const headers = { Accept: "text/html" };
  expect(await countAllowed(25, "challenge/")).toBe(20);
  expect((await send("challenge/")).status).toBe(429);
  const page = await send("challenge/shop?a=1&b=2", { headers });
  expect(page).toMatchObject({ status: 403, body: expect.stringContaining('data-sitekey="site-key"') });
  expect(page.body).toContain("/shop?a=1&amp;b=2");
  const solve = (token: string, to: string) =>
    send("challenge/challenge", {
      method: "POST",
      body: new URLSearchParams({ "cf-turnstile-response": token, to }),
    });
  const to = `${urls.challenge}/shop`;
  expect((await solve("guessed", to)).headers.has("Set-Cookie")).toBe(false);
  expect((await solve("solved", "https://example.org/")).headers.get("Location")).toBe("/");
  const solved = await solve("solved", to);
  expect(solved.headers.get("Location")).toBe(to);
  const Cookie = solved.headers.get("Set-Cookie")?.split(";")[0] ?? "";
  expect((await send("challenge/", { headers: { Cookie: Cookie.replace("=", "=9") } })).status).toBe(429);
  expect(await countAllowed(25, "challenge/", { headers: { ...headers, Cookie } })).toBe(20);
  expect((await send("challenge/", { headers: { ...headers, Cookie } })).status).toBe(429);
});

it("a traffic spike cannot use the capacity that is reserved for the checkout", async () => {
  const crowd = async (first: number, clients: number, target: string, method: string): Promise<number> => {
    let allowed = 0;
    for (let from = first; from < first + clients; from += 1) {
      allowed += await countAllowed(12, target, { from, method });
    }
    return allowed;
  };
  expect(await crowd(1, 30, "reserve/", "GET")).toBe(80);
  expect(await crowd(100, 1, "reserve/checkout", "POST")).toBe(10);
  expect(await crowd(101, 3, "reserve/checkout", "POST")).toBe(10);
});

it("a user is limited within a team within an organization, and a rejection counts under no rule", async () => {
  const as = (user: string, team?: string, organization = "acme"): SendOptions => ({
    headers: { "x-user": user, "x-organization": organization, ...(team && { "x-team": team }) },
  });
  const exhaust = async (sent: SendOptions) => [
    await countAllowed(25, "teams/", sent),
    ...JSON.parse((await send("teams/", sent)).body)["violated-policies"],
  ];
  expect(await exhaust(as("ann", "red"))).toEqual([20, "user"]);
  expect(await exhaust(as("bob", "red"))).toEqual([20, "user"]);
  expect(await exhaust(as("cho", "red"))).toEqual([10, "team"]);
  expect(await exhaust(as("dan"))).toEqual([20, "user"]);
  expect(await exhaust(as("eve", "blue"))).toEqual([10, "organization"]);
  expect(await exhaust(as("eve", "green", "other"))).toEqual([10, "user"]);
});

it("a successful login resets its account's counter, but not that of the IP address", async () => {
  const logIn = async (account: string, ...statuses: number[]): Promise<number[]> => {
    const headers = { "x-account": account, "x-await-background": "1" };
    const seen: number[] = [];
    for (const status of statuses) {
      seen.push((await send(`reset/login?status=${status}`, { method: "POST", headers })).status);
    }
    return seen;
  };
  const fourFailures = [401, 401, 401, 401];
  expect(await logIn("ann", ...fourFailures, 200)).toEqual([...fourFailures, 200]);
  expect(await logIn("Ann", ...fourFailures, 401, 200)).toEqual([...fourFailures, 401, 429]);
  const page = await send("reset/login", { headers: { "x-account": "ann", "x-await-background": "1" } });
  expect([page.status, ...(await logIn("ann", 200))]).toEqual([404, 429]);
  for (let victim = 0; victim < 40; victim += 1) {
    expect(await logIn(`victim-${victim}`, 401)).toEqual([401]);
  }
  expect(await logIn("attacker", 200)).toEqual([200]);
  expect(await logIn("victim-40", 401, 401)).toEqual([401, 429]);
});

it("an IP address gets five distinct accounts, and can keep using them", async () => {
  const use = async (account: string, from = 1): Promise<number> =>
    (await send("accounts/", { from, headers: { "x-account": account } })).status;
  expect(await Promise.all([use("a"), use("a"), use("A")])).toEqual([200, 200, 200]);
  expect(await Promise.all([use("a"), use("b"), use("c"), use("d")])).toEqual([200, 200, 200, 200]);
  expect(await use("e")).toBe(200);
  expect(await Promise.all([use("f"), use("f"), use("g"), use("a")])).toEqual([429, 429, 429, 200]);
  expect(await Promise.all([use("f"), use("f", 2)])).toEqual([429, 200]);
  for (let host = 1; host <= 6; host += 1) {
    const headers = { "x-account": "a", "CF-Connecting-IP": `2001:db8::${host}` };
    expect((await send("accounts/", { headers })).status).toBe(200);
  }
});

it("an IP address with a site-wide ban gets no account", async () => {
  const use = async (account: number): Promise<number> =>
    (await send("accounts/", { from: 9, headers: { "x-account": String(account) } })).status;
  await send("accounts/", { from: 9, headers: { "x-ban": "yes" } });
  await expect.poll(() => use(0), { timeout: 10_000 }).toBe(429);
  for (let account = 1; account <= 30; account += 1) {
    expect(await use(account)).toBe(429);
  }
});

it("a provider's Retry-After of 1 s does not cut short one of 30 s", async () => {
  const held = once(external, "held");
  const slowCall = send("provider/?status=429&retry=1&hold");
  const [release] = await held;
  const start = Date.now();
  expect((await send("provider/?status=429&retry=30")).status).toBe(429);
  release();
  expect((await slowCall).status).toBe(429);
  await expectPause("provider", 30, start);
});

it.each(PAUSES.map((pause, index) => [...pause, `provider${index}`] as const))(
  "a provider's Retry-After with %s pauses all calls",
  async (_title, getValue, seconds, name) => {
    const start = Date.now();
    expect((await send(`${name}/?status=429&retry=${encodeURIComponent(getValue())}`)).status).toBe(429);
    await expectPause(name, seconds, start);
  },
);

/** Expects a pause of `seconds` that began after `start`. Dates and `Retry-After` are rounded to whole seconds. */
async function expectPause(name: string, seconds: number, start: number): Promise<void> {
  const { status, headers } = await send(`${name}/`);
  const elapsed = (Date.now() - start) / 1_000;
  expect(status).toBe(429);
  expect(Number(headers.get("Retry-After"))).toBeGreaterThanOrEqual(seconds - elapsed - 1);
  expect(Number(headers.get("Retry-After"))).toBeLessThanOrEqual(seconds + 1);
}

/** A real preflight passes while its client is at the limit, wherever the client's key is. */
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { runWorkers, type Workers } from "../cluster/workers.ts";
import { closePages, describeInBrowser, newContext, serveHtml, useBrowser } from "./browser.ts";

const resolvePreset = (name: string): string =>
  JSON.stringify(join(import.meta.dirname, "../../presets", name));

/** The limiter sees each preflight before the handler does. The path selects the rule. */
const buildApi = (limiter: string): string => `
  import { createLimiter } from ${resolvePreset("library.ts")};
  import { connectLimiter, serveLimiter } from ${resolvePreset("service.ts")};
  export { KeyOwner, RegionHub } from ${resolvePreset("library.ts")};
  const limiter = ${limiter};
  let preflights = 0;
  function handle(request) {
    const headers = { "Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": "*, Authorization" };
    if (request.method === "OPTIONS") preflights += 1;
    return new Response(String(preflights), { headers });
  }
  const key = (request) => request.headers.get("X-Api-Key") ?? undefined;
  const users = new WeakMap();
  const limited = limiter.protect(handle, { rules: { function: { key }, user: { key: (request) => users.get(request) } } });
  export default {
    fetch(received, env, ctx) {
      // Cloudflare's managed transforms add these to every request.
      const request = new Request(received, { headers: [...received.headers, ["CF-Bot-Score", "90"], ["CF-JA4", "t13d"]] });
      users.set(request, key(request) ?? "guest");
      return limited.fetch(request, env, ctx);
    },
  };`;

const CLIENTS = [
  {
    title: "an API key in a header",
    name: "header",
    key: ["header:x-api-key"],
    headers: { "X-Api-Key": "k1" },
  },
  { title: "an API key that a function reads", name: "function", headers: { "X-Api-Key": "k1" } },
  { title: "a user that the authentication has set", name: "user", headers: { "X-Api-Key": "k1" } },
  { title: "its IP address as the key", name: "address" },
  {
    title: "a bearer token",
    name: "bearer",
    key: ["header:authorization"],
    headers: { Authorization: "Bearer k1" },
  },
  { title: "a key in the URL", name: "url", key: ["query:key"], query: "?key=k1" },
  {
    title: "a key in the URL and a monthly quota",
    name: "monthly",
    key: ["query:key"],
    query: "?key=k1",
    window: "month",
  },
  {
    title: "a limit of 0",
    name: "prepaid",
    key: ["header:x-api-key"],
    headers: { "X-Api-Key": "k1" },
    window: "month",
    limit: 0,
  },
];

const RULES = Object.fromEntries(
  CLIENTS.map(({ name, key, limit = 2, window = "1d" }) => [
    name,
    { match: { path: `/${name}/*` }, key, limit, window, deadline: "10s" },
  ]),
);

const BOTS = { match: { path: "/*" }, key: ["header:cf-ja4"], limit: 10_000, window: "1m", deadline: "10s" };

let workers: Workers;
let pages: Awaited<ReturnType<typeof serveHtml>>;
useBrowser();
beforeAll(async () => {
  pages = await serveHtml("<!doctype html>");
  const embedded = {
    code: `${buildApi("createLimiter()")} export const RateLimiter = serveLimiter(limiter);`,
    variables: { RULES: { ...RULES, bots: BOTS } },
  };
  workers = await runWorkers({
    embedded,
    limiter: embedded,
    connectLimiter: { code: buildApi("connectLimiter()"), limiter: "limiter", classes: [] },
  });
});
afterEach(closePages);
afterAll(async () => {
  await workers?.stop();
  pages?.stop();
});

describeInBrowser("a cross-origin script of a client at its limit", () => {
  describe.each(["embedded", "connectLimiter"])("%s", (setup) => {
    const countPreflights = async (): Promise<number> =>
      Number(await (await fetch(`${workers.urls[setup]}/`)).text());

    it.each(CLIENTS)("reads the 429 with $title", async ({ name, headers, query = "", limit = 2 }) => {
      const page = await (await newContext()).newPage();
      await page.goto(`http://localhost:${pages.port}/`);
      const preflightsBefore = await countPreflights();
      const init = {
        method: "POST",
        headers: { ...headers, "Content-Type": "application/json" } as Record<string, string>,
        body: "{}",
      };
      const results: unknown[] = [];
      while (results.length < limit + 2) {
        // Browsers cache a preflight for each URL for a few seconds.
        const url = `${workers.urls[setup]}/${name}/${results.length}${query}`;
        results.push(
          await page.evaluate(({ url, init }) => fetch(url, init).then(({ status }) => status, String), {
            url,
            init,
          }),
        );
      }
      expect(results).toEqual([...Array(limit).fill(200), 429, 429]);
      expect((await countPreflights()) - preflightsBefore).toBe(results.length);
    });
  });
});

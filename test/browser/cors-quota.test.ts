/** Under a rule by IP address, preflights stop no request of a page on another origin that has quota. */
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { runWorkers, type Workers } from "../cluster/workers.ts";
import { isFull } from "../length.ts";
import { closePages, describeInBrowser, newContext, serveHtml, useBrowser } from "./browser.ts";

const resolvePreset = (name: string): string =>
  JSON.stringify(join(import.meta.dirname, "../../presets", name));

/** A path starts with the rule's name. `/command` calls a method of the limiter for the caller's IP address. */
const buildApi = (limiter: string): string => `
  import { createLimiter } from ${resolvePreset("library.ts")};
  import { connectLimiter, serveLimiter } from ${resolvePreset("service.ts")};
  export { KeyOwner, RegionHub } from ${resolvePreset("library.ts")};
  const limiter = ${limiter};
  const headers = { "Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": "content-type" };
  export default limiter.protect(async (request) => {
    if (request.method === "OPTIONS") return new Response(null, { status: 204, headers });
    if (request.url.endsWith("/command")) {
      const [method, rule, ...args] = await request.json();
      await limiter[method](rule, request, ...args);
    }
    return new Response("done", { status: request.url.includes("/invalid") ? 400 : 200, headers });
  });`;

const RULES = Object.fromEntries(
  Object.entries({
    override: { limit: 20, window: "1h" },
    credits: { limit: 3, window: "month" },
    topup: { limit: 3, window: "month" },
    reset: { limit: 3, window: "forever" },
    forms: { limit: 3, window: "forever", count: "successes" },
  }).map(([name, rule]) => [name, { match: { path: `/${name}/**` }, deadline: "10s", ...rule }]),
);

let workers: Workers;
let pages: Awaited<ReturnType<typeof serveHtml>>;
useBrowser();
beforeAll(async () => {
  pages = await serveHtml("<!doctype html>");
  const embedded = {
    code: `${buildApi("createLimiter()")} export const RateLimiter = serveLimiter(limiter);`,
    variables: { RULES },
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

describeInBrowser("a cross-origin script", () => {
  describe.each(["embedded", "connectLimiter"])("%s", (setup) => {
    async function openPage() {
      const page = await (await newContext()).newPage();
      await page.goto(`http://localhost:${pages.port}/`);

      /** Returns each request's status, or the browser's error. */
      const post = (path: string, count: number, body = "{}") =>
        page.evaluate(
          async ({ url, count, body }) => {
            const results: unknown[] = [];
            const init = { method: "POST", headers: { "Content-Type": "application/json" }, body };
            while (results.length < count) {
              // Browsers cache a preflight for each URL for a few seconds.
              const unique = url.replace("*", crypto.randomUUID());
              results.push(await fetch(unique, init).then(({ status }) => status, String));
            }
            return results;
          },
          { url: workers.urls[setup] + path, count, body },
        );
      const command = async (...args: unknown[]) =>
        expect(await post("/command", 1, JSON.stringify(args))).toEqual([200]);
      return { post, command };
    }

    const servedThenRejected = (count: number) => [...Array(count).fill(200), 429];

    it("gets the limit of an override", async () => {
      const { post, command } = await openPage();
      const limit = isFull ? 1_000 : 60;
      await command("override", "override", limit, "forever");
      expect(await post("/override/*", limit + 1)).toEqual(servedThenRejected(limit));
    });

    it.each([
      ["credits", true],
      ["topup", false],
    ])("spends a purchase under the rule %s", async (rule, carryOver) => {
      const { post, command } = await openPage();
      expect(await post(`/${rule}/*`, 4)).toEqual(servedThenRejected(3));
      await command("topUp", rule, 50, { carryOver });
      expect(await post(`/${rule}/*`, 51)).toEqual(servedThenRejected(50));
    });

    it("gets its whole trial after a reset", async () => {
      const { post, command } = await openPage();
      await post("/reset/*", 8);
      await command("reset", "reset");
      expect(await post("/reset/*", 4)).toEqual(servedThenRejected(3));
    });

    it("keeps a trial that only invalid forms have touched", async () => {
      const { post } = await openPage();
      expect(await post("/forms/invalid/*", 8)).toEqual(Array(8).fill(400));
      expect(await post("/forms/*", 4)).toEqual(servedThenRejected(3));
    });
  });
});

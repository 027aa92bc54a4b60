/** A daily quota in a time zone, plans with their own windows, and a quota that never resets. */

import { expect, it, vi } from "vitest";
import { createLimiter } from "../../presets/library.ts";
import { captureLog } from "./black-box.ts";
import { freshApp, getFetch } from "./fresh-app.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

/** In New York 7 November 2027 has 25 hours. */
const END = Date.parse("2027-11-08T05:00Z");
const RULE = createRule({ threshold: 1, limit: 3, window: "day", time_zone: "America/New_York" });

it("a daily quota resets at midnight in the rule's time zone, also on a 25-hour day", async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: END - 90_000 });
  const worker = await freshWorker({ RULES: { test: RULE } });
  const send = async () => {
    const { status, headers } = await worker.fetch("/");
    return [status, headers.get("RateLimit"), headers.get("RateLimit-Policy"), headers.get("Retry-After")];
  };
  const policy = '"test";q=3;w=90000';
  expect(await send()).toEqual([200, '"test";r=2;t=90', policy, null]);
  expect(await send()).toEqual([200, '"test";r=1;t=90', policy, null]);
  expect(await send()).toEqual([200, '"test";r=0;t=90', policy, null]);
  expect(await send()).toEqual([429, '"test";r=0;t=90', policy, "90"]);
  const denied = await worker.fetch("/");
  expect(await denied.json()).toMatchObject({
    detail: "Rate limit exceeded: 3 requests per day. Try again in 90 seconds.",
  });
  vi.setSystemTime(END - 1_000);
  expect((await send()).at(-1)).toBe("1");
  vi.setSystemTime(END);
  expect(await send()).toEqual([200, '"test";r=2;t=86400', '"test";q=3;w=86400', null]);
});

it("/v1/rules lists a daily rule with its time zone and the length of the current day", async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: END - 90_000 });
  const token = "a token that nobody guesses, of so many characters";
  const worker = await freshWorker({ RULES: { test: RULE }, ADMIN_TOKEN: token });
  const listed = await worker.fetch("/_onecount/v1/rules", { headers: { Authorization: `Bearer ${token}` } });
  expect(await listed.json()).toMatchObject({
    rules: [{ limit: 3, windowMs: 90_000_000, calendar: { unit: "day", timeZone: "America/New_York" } }],
  });
});

it("a rule with an unknown time zone is ignored and logged", async () => {
  const lines = captureLog("info", "warn", "error");
  const RULES = { test: { ...RULE, time_zone: "America/Gotham" }, other: createRule() };
  const app = freshApp(getFetch(createLimiter().protect(() => new Response("hello"))), { RULES });
  const { headers } = await app.fetch();
  expect(headers.get("RateLimit-Policy")).toBe('"other";q=5;w=2592000');
  expect(JSON.stringify(lines)).toMatch(/bad-config.*time_zone.*America\/Gotham/);
});

function createPlanSite(rule: object) {
  const rules = { test: { match: { path: "/*" }, ...rule } as never };
  const limiter = createLimiter({ rules, headers: "draft-10" });
  const app = freshApp(getFetch(limiter.protect(() => new Response("hello"))));
  return async (plan = "") => {
    const response = await app.fetch("/", { headers: { "x-plan": plan } });
    const names = ["RateLimit", "RateLimit-Policy", "Retry-After"];
    const { detail } = response.ok ? {} : await response.json<{ detail?: string }>();
    return [response.status, ...names.map((name) => response.headers.get(name)), detail];
  };
}

it("the headers describe the window of the request's plan", async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.parse("2027-06-29T23:59Z") });
  const limits = { by: "header:x-plan", free: { limit: 1, window: "day" }, pro: 10 };
  const send = createPlanSite({ limit: 0, window: "month", limits });
  expect(await send("free")).toEqual([200, '"test";r=0;t=60', '"test";q=1;w=86400', null, undefined]);
  const detail = "Rate limit exceeded: 1 request per day. Try again in 60 seconds.";
  expect(await send("free")).toEqual([429, '"test";r=0;t=60', '"test";q=1;w=86400', "60", detail]);
  expect(await send("pro")).toEqual([200, '"test";r=8;t=86460', '"test";q=10;w=2592000', null, undefined]);
});

it('a quota for "forever" states no window, and its rejection no time to retry', async () => {
  const send = createPlanSite({ limit: 1, window: "forever" });
  expect(await send()).toEqual([200, '"test";r=0', '"test";q=1', null, undefined]);
  const rejection = [429, '"test";r=0', '"test";q=1', null, "Rate limit exceeded: 1 request in total."];
  expect(await send()).toEqual(rejection);
  expect(await send()).toEqual(rejection);
});

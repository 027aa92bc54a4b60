/** A quota by the day, in a time zone, in the deployable Worker. */

import { expect, it, vi } from "vitest";
import { withRateLimit } from "../../presets/plain.ts";
import { freshSite } from "./fresh-site.ts";
import { freshWorker, ruleOf } from "./fresh-worker.ts";
import { logged } from "./seen.ts";

/** In New York 7 November 2027 has 25 hours. */
const END = Date.parse("2027-11-08T05:00Z");
const RULE = ruleOf({ threshold: 1, limit: 3, window: "day", time_zone: "America/New_York" });

it("is used up until midnight there, and whole again then", async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: END - 90_000 });
  const worker = await freshWorker({ RULES: [RULE] });
  const ask = async () => {
    const { status, headers } = await worker.fetch("/");
    return [status, headers.get("RateLimit"), headers.get("RateLimit-Policy"), headers.get("Retry-After")];
  };
  const long = '"test";q=3;w=90000';
  expect(await ask()).toEqual([200, '"test";r=2;t=90', long, null]);
  expect(await ask()).toEqual([200, '"test";r=1;t=90', long, null]);
  expect(await ask()).toEqual([200, '"test";r=0;t=90', long, null]);
  expect(await ask()).toEqual([429, '"test";r=0;t=90', long, "90"]);
  const denied = await worker.fetch("/");
  expect(await denied.json()).toMatchObject({
    detail: "Rate limit exceeded: 3 requests per day. Try again in 90 seconds.",
  });
  vi.setSystemTime(END - 1_000);
  expect((await ask()).at(-1)).toBe("1");
  vi.setSystemTime(END);
  expect(await ask()).toEqual([200, '"test";r=2;t=86400', '"test";q=3;w=86400', null]);
});

it("is listed with its zone, and the length of this day", async () => {
  vi.useFakeTimers({ toFake: ["Date"], now: END - 90_000 });
  const token = "a token that nobody guesses, of so many characters";
  const worker = await freshWorker({ RULES: [RULE], ADMIN_TOKEN: token });
  const listed = await worker.fetch("/_onecount/v1/rules", { headers: { Authorization: `Bearer ${token}` } });
  expect(await listed.json()).toMatchObject({
    rules: [{ limit: 3, windowMs: 90_000_000, calendar: { unit: "day", timeZone: "America/New_York" } }],
  });
});

it("is left out where nobody knows the zone, and the log says so", async () => {
  const lines = logged("info", "warn", "error");
  const other = ruleOf({ name: "other" });
  const rules = [{ ...RULE, time_zone: "America/Gotham" }, other];
  const site = freshSite(withRateLimit(() => new Response("hello"), { rules }).fetch as never);
  const { headers } = await site.fetch();
  expect(headers.get("RateLimit-Policy")).toBe('"other";q=5;w=2592000');
  expect(JSON.stringify(lines)).toMatch(/bad-config.*time_zone.*America\/Gotham/);
});

/** What a user's tests print. test/package/testing.test.ts runs this file in Node and in workerd. */
import { createLimiter } from "onecount";
import { resetLimiters } from "onecount/testing";
import { expect, it, vi } from "vitest";

const limiter = createLimiter({ rules: { api: { match: false, limit: 2, window: "1h", deadline: "10s" } } });
const ok = () => new Response();
const createRequest = (headers) => new Request("https://example.com/", { headers });

it("names an ignored header once, and only if a rule needs the IP address", async () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  const forwarded = { "X-Forwarded-For": "203.0.113.1" };
  const byAddress = limiter.protect(ok, "api");
  await byAddress.fetch(createRequest({}));
  await byAddress.fetch(createRequest({ ...forwarded, "CF-Connecting-IP": "203.0.113.1" }));
  await limiter.protect(ok, "api", { key: () => "ann" }).fetch(createRequest(forwarded));
  const listWarnings = () => warn.mock.calls.flat().filter((line) => line.includes("CF-Connecting-IP"));
  expect(listWarnings()).toEqual([]);
  for (let test = 0; test < 2; test += 1) {
    await byAddress.fetch(createRequest(forwarded));
    await limiter.limit("api", createRequest({ "X-Real-IP": "203.0.113.1" }));
    await resetLimiters();
  }
  expect(listWarnings()).toEqual([expect.stringContaining("X-Forwarded-For"), expect.stringContaining("X-Real-IP")]);
});

/** Each limiter that the benchmark puts beside the middleware really limits, as exactly as its design allows. */

import { expect, test } from "vitest";
import { admittedBy, SPREAD } from "../../loadtest/bench/middleware.ts";
import { findRedis } from "../../loadtest/bench/redis-server.ts";
import { isFull } from "../length.ts";

const { pops, limit, requests } = SPREAD;

test.for([
  ["itty", "none", requests],
  ["hono", "memory", pops * limit],
  ["hono", "binding", pops * limit],
  ["plain", "object", limit],
  ["hono", "upstash", limit],
] as const)(
  "in %s, %s admits %i requests of a client at four POPs",
  async ([frame, limiter, admitted], { skip }) => {
    skip(!isFull && limiter !== "object");
    skip(limiter === "upstash" && findRedis() === undefined, "there is no redis-server");
    expect(await admittedBy(frame, limiter)).toBe(admitted);
  },
);

test("ours admits the limit, and no more than its bound", async () => {
  const admitted = await admittedBy("plain", "near");
  expect(admitted).toBeGreaterThanOrEqual(limit);
  expect(admitted).toBeLessThanOrEqual(35);
});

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

test.for([
  ["plain", "near"],
  ["plain", "created"],
  ["hono", "created"],
] as const)(
  "in %s, Onecount (%s) allows the limit, and at most its maximum overshoot",
  async ([frame, limiter]) => {
    const admitted = await admittedBy(frame, limiter);
    expect(admitted).toBeGreaterThanOrEqual(limit);
    expect(admitted).toBeLessThanOrEqual(35);
  },
);

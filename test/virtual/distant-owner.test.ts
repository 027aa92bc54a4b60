/** A client in Tokyo whose owner is in London, so that several of its requests arrive within one round trip. */
import { expect, it } from "vitest";
import { deploy, SECOND } from "./support/deployment.ts";

async function countAllowed(rule: object, gapMs: number, count: number) {
  const site = await deploy({
    rules: { api: { match: { path: "/" }, limit: 1, window: "1s", exact: true, ...rule } },
  });
  await site.startIsolate("LHR").fetch("/");
  await site.advance(2 * SECOND);
  const tokyo = site.startIsolate("NRT");
  const responses = [];
  for (let sent = 0; sent < count; sent += 1) {
    responses.push(tokyo.fetch("/"));
    await site.advance(gapMs);
  }
  return (await Promise.all(responses)).filter(({ ok }) => ok).length;
}

const BUCKETS = [
  { algorithm: "token-bucket", limit: 10, burst: 1 },
  { algorithm: "token-bucket", limit: 50, burst: 2 },
];

it.each(BUCKETS)(
  "a bucket of $limit per second with a burst of $burst rejects nothing at 80 % of its rate",
  async (rule) => {
    expect(await countAllowed(rule, 1_250 / rule.limit, 60)).toBe(60);
  },
);

it.each(BUCKETS)(
  "a bucket of $limit per second with a burst of $burst allows its rate to a faster client",
  async (rule) => {
    expect(await countAllowed(rule, 500 / rule.limit, 120)).toBeGreaterThanOrEqual(0.9 * 60);
  },
);

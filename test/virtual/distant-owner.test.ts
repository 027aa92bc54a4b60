/** A client in Tokyo whose owner is in London, so that several of its requests arrive within one round trip. */
import { expect, it } from "vitest";
import { deploy, MINUTE, SECOND } from "./support/deployment.ts";

const ADMIN_TOKEN = "a-token-that-is-long-enough-for-tests";

async function sendSteadily(rule: object, gapMs: number, count: number, pops = ["NRT"]) {
  const site = await deploy({
    rules: { api: { match: { path: "/" }, limit: 1, window: "1s", exact: true, ...rule } },
    env: { ADMIN_TOKEN, ACCURACY_SAMPLE: "1" },
  });
  const london = site.startIsolate("LHR");
  await london.fetch("/");
  await site.advance(2 * SECOND);
  const isolates = pops.map((pop) => site.startIsolate(pop as "NRT"));
  const responses = [];
  for (let sent = 0; sent < count; sent += 1) {
    responses.push(isolates[sent % isolates.length]?.fetch("/"));
    await site.advance(gapMs);
  }
  return { site, london, allowed: (await Promise.all(responses)).filter((response) => response?.ok).length };
}

const BUCKETS = [
  { algorithm: "token-bucket", limit: 10, burst: 1 },
  { algorithm: "token-bucket", limit: 50, burst: 2 },
];

it.each(BUCKETS)(
  "a bucket of $limit per second with a burst of $burst rejects nothing at 80 % of its rate",
  async (rule) => {
    expect((await sendSteadily(rule, 1_250 / rule.limit, 60)).allowed).toBe(60);
  },
);

it.each(BUCKETS)(
  "a bucket of $limit per second with a burst of $burst allows its rate to a faster client",
  async (rule) => {
    expect((await sendSteadily(rule, 500 / rule.limit, 120)).allowed).toBeGreaterThanOrEqual(0.9 * 60);
  },
);

it.each([{ algorithm: "fixed-window", limit: 3 }, { algorithm: "sliding-window", limit: 3 }, ...BUCKETS])(
  "the accuracy audit finds no overshoot under an exact $algorithm of $limit per second",
  async (rule) => {
    const { site, london } = await sendSteadily(rule, 730 / rule.limit, 200, ["NRT", "NRT", "LHR"]);
    await site.advance(MINUTE);
    const response = await london.fetch("/_onecount/metrics", {
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
    });
    const metrics = await response.text();
    expect(metrics).toMatch(/^onecount_accuracy_admitted_total\S* [1-9]/m);
    expect(metrics.match(/^onecount_accuracy_over_total\S* (\d+)$/m)?.[1]).toBe("0");
  },
);

/** The delivery of usage from an isolate through a hub to the collectors, and usage queries. */

import { describe, expect, it } from "vitest";
import {
  parseRuleParts,
  type RuleParts,
  stringifyUsageAck,
  toEpochHour,
} from "../../../plugins/usage/logic/parts.ts";
import { epochMs } from "../../../shared/time.ts";
import { sum } from "../../../simulation/tools/statistics.ts";
import { isFull } from "../../length.ts";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { type Deployment, deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { deployRule } from "../support/single-rule.ts";

/** Isolates decide and record every request themselves. */
const RULE = { limit: 100_000, threshold: 1_000, usage: true };

/** Returns the usage messages that isolates have sent to hubs with this method. */
const listSent = ({ network }: Pick<Deployment, "network">, method: string): RuleParts[] =>
  network
    .calls({ from: "isolate", to: "hub", method })
    .flatMap(({ args: [text] }) => (typeof text === "string" && parseRuleParts(text)) || []);

const countAllowed = (messages: readonly RuleParts[]): number =>
  sum(messages.flatMap(({ parts }) => parts.flatMap(({ rows }) => rows.map(([, allowed]) => allowed))));

it("an isolate without a connection gets its usage acknowledged, although the hub batches deliveries", async () => {
  const { site, isolate } = await deployRule(RULE);
  site.network.fail({ method: "connect" });
  for (let times = 0; times < 3; times += 1) {
    await isolate.fetch();
    await site.advance(30 * SECOND);
  }
  expect(listSent(site, "usage").map(({ parts }) => parts.length)).toEqual([1, 1, 1]);
  expect(site.network.calls({ from: isolate, to: "collector" })).toHaveLength(0);
});

it("the usage of a response that arrives after all hub connections have closed is sent without another request", async () => {
  const { site, isolate } = await deployRule(
    { ...RULE, cost: { by: "response-header:x-tokens", hold: 1, max: 9 } },
    {
      worker: ({ createLimiter, rules, sleep }) =>
        createLimiter({ rules }).protect(() =>
          sleep(MINUTE).then(() => new Response("", { headers: { "x-tokens": "7" } })),
        ),
    },
  );
  const readUsage = async () => (await site.startIsolate().service.usage({ rule: "api" })).usage;
  const response = isolate.fetch();
  await site.advance(55 * SECOND);
  expect(await readUsage()).toEqual([]);
  await response;
  await isolate.drain();
  expect(await readUsage()).toMatchObject([{ allowed: 7 }]);
});

it("over a hub connection, usage is sent at most ten seconds after it was counted", async () => {
  const { site, isolate } = await deployRule(RULE);
  for (let second = 1; second <= 60; second += 1) {
    await isolate.fetch();
    await site.advance(SECOND);
    expect(second - countAllowed(listSent(site, "frame-in"))).toBeLessThanOrEqual(10);
  }
});

/** Starts a hub's relay alone. @param used stands in for both collectors */
async function startRelay(used: () => Promise<string>) {
  const env = { KEY_OWNER: { getByName: () => ({ used }) } };
  const site = await deploy({ worker: ({ load }) => new (load("internals").UsageRelay)(env as never) });
  return site.startIsolate();
}

function createParts(source: string, length = 0): RuleParts {
  const rows = Array.from({ length }, (_, at) => [String(at), 1, 0] as const);
  return { rule: "api", parts: [{ source, seq: 1, hour: 500_000, rows }] };
}

it("an isolate gets an empty acknowledgement if no collector is reachable", async () => {
  const isolate = await startRelay(() => Promise.reject(new Error("gone")));
  expect(
    await isolate.run((relay) => new Promise((resolve) => relay.enqueue(createParts("a"), resolve))),
  ).toBe("");
});

it("a hub with a full buffer refuses further usage, which the isolate can send again later", async () => {
  const acknowledged: string[] = [];
  const isolate = await startRelay(async () => stringifyUsageAck({}));
  await isolate.run(async (relay) => {
    const passed = relay.enqueue(createParts("a", 200_001), () => acknowledged.push("a"));
    expect(relay.enqueue(createParts("b", 1), () => acknowledged.push("b"))).toBe(undefined);
    expect(acknowledged).toEqual(["b"]);
    await passed;
    await relay.enqueue(createParts("b", 1), () => acknowledged.push("b again"));
  });
  expect(acknowledged).toEqual(["b", "a", "b again"]);
});

it("a query whose result would not fit in memory is refused with advice to shorten the range", async () => {
  // Storing more than the real maximum takes several seconds.
  const constants = isFull ? undefined : { USAGE_RESULT_ROWS_MAX: 100 };
  const { site, isolate } = await deployRule(RULE, { start: "2027-01-05T12:00Z", constants });
  const last = toEpochHour(epochMs(site.now));
  const rows = Array.from({ length: isFull ? 30_000 : 30 }, (_, at) => [at.toString(16), 1, 0]);
  site.network.fail({ to: "usage:b:api" });
  for (let seq = 1; seq <= 4; seq += 1) {
    await isolate
      .object("usage:a:api")
      .used(JSON.stringify([{ source: "a", seq, hour: last - 4 + seq, rows }]));
  }
  const query = (from: string) => isolate.service.usage({ rule: "api", from, by: "hour" });
  await expect(query("2027-01-05T08:00Z")).rejects.toThrow("a shorter range");
  expect((await query("2027-01-05T12:00Z")).usage).toHaveLength(rows.length);
});

describe.each(SETUPS)("the last request of an isolate, in the %s setup,", (setup) => {
  /** Serves two requests, and evicts the isolate once it is idle. The first request's connection ends after 27 s. */
  async function serve(gapMs: number, fault?: { readonly to: string; readonly fromMs: number }) {
    const { site, isolate } = await deployRule(
      { limit: 1_000, window: "1m", usage: true },
      {
        start: "2027-01-05T03:10:00Z",
        worker(scope) {
          const limiter = setUpLimiter(setup, scope);
          return { limiter, fetch: limiter.protect(() => new Response(), { key: () => "ann" }).fetch };
        },
      },
    );
    if (fault !== undefined) {
      void site.advance(fault.fromMs).then(async () => {
        const heal = site.network.fail({ to: fault.to });
        await site.advance(2 * SECOND);
        heal();
      });
    }

    await isolate.fetch();
    await site.advance(gapMs);
    await isolate.fetch();
    await site.advance(5 * MINUTE);
    isolate.evict();
    return { site, allowed: (await site.startIsolate().limiter.usage("api", "ann")).allowed };
  }

  it.each(["hub", "collector"])("is billed once if the %s fails for two seconds", async (to) => {
    for (const gapMs of [6 * SECOND, 12 * SECOND, 22 * SECOND, 26 * SECOND]) {
      for (const fromMs of [9 * SECOND, 19 * SECOND, 26 * SECOND, 28 * SECOND]) {
        const { allowed } = await serve(gapMs, { to, fromMs });
        expect(allowed, `a gap of ${gapMs} ms, a fault from ${fromMs} ms`).toBe(2);
      }
    }
  });

  it("is sent only once without a fault", async () => {
    const { site, allowed } = await serve(22 * SECOND);
    expect(allowed).toBe(2);
    expect(countAllowed([...listSent(site, "usage"), ...listSent(site, "frame-in")])).toBe(2);
  });
});

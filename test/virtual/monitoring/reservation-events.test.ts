/** Observers and the metrics receive the decisions on reservations. */
import { expect, it } from "vitest";
import type { DecisionEvent } from "../../../worker/engine/hooks/plugin.ts";
import { MINUTE } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const events: DecisionEvent[] = [];
const { at, advance } = deployForEachTest({
  worker({ createLimiter, load }) {
    const limiter = createLimiter({
      rules: { api: { window: "month", limit: 10, block_for: "1h" } },
      plugins: [
        load("metrics").metrics,
        load("api").api,
        { name: "test", onDecision: (event) => events.push(event) },
      ],
    });
    return { limiter, ...limiter.protect(() => new Response(), "api") };
  },
});
const { code, http, fetchApi } = at("LHR");

it("reports each reservation once, like a call of limit, and bans no client", async () => {
  await code("limit", "api", "ann", { cost: 2 });
  await code("settle", (await code("reserve", "api", "ann", { cost: 3 })).receipt);
  await code("settle", (await http("acquire", { rule: "api", key: "ann", cost: 5 })).decision.receipt);
  await code("reserve", "api", "ann", { wait: "10s" });
  await http("acquire", { rule: "api", key: "ann", waitMs: 1_000 });
  await advance(MINUTE);
  const { keyHash } = events[0] as DecisionEvent;
  expect(events).toMatchObject(
    [
      [true, 2, 8],
      [true, 3, 5],
      [true, 5, 0],
      [false, 1, 0],
      [false, 1, 0],
    ].map(([allowed, cost, remaining]) => ({
      allowed,
      cost,
      keyHash,
      rule: "api",
      how: "owner",
      quotas: [{ limit: 10, remaining }],
    })),
  );
  expect(
    events.map(({ reason, waitedMs = Number.NaN }) => [reason, Math.round(waitedMs / 1_000)]).slice(2),
  ).toEqual([
    [undefined, 0],
    ["limit", 10],
    ["limit", 1],
  ]);
  const samples = (await (await fetchApi("/metrics")).text()).matchAll(
    /^onecount_decisions_total\S*rule="api"\S* (\d+)/gm,
  );
  expect(
    Array.from(samples, ([, count]) => Number(count))
      .filter(Boolean)
      .sort(),
  ).toEqual([2, 3]);
  expect((await http("inspect", { rule: "api", key: "ann" })).accounts).toMatchObject([
    { bannedUntil: null },
  ]);
});

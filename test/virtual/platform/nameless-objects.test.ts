/** The runtime of older Wrangler versions, such as 4.60, never tells a Durable Object its name. */
import { describe, expect, it } from "vitest";
import { DAY, deploy, HOUR, MINUTE, type Scope } from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi } from "../support/single-rule.ts";

const START = Date.UTC(2090, 0, 30);

const hideNames = ({ KeyOwner }: Scope) => ({
  KeyOwner: class extends KeyOwner {
    constructor(...[ctx, env]: ConstructorParameters<Scope["KeyOwner"]>) {
      const id = ctx.id.toString();
      super(Object.assign(ctx, { id: { toString: () => id } }), env);
    }
  },
});

async function start(fields: object) {
  const site = await deploy({
    start: START,
    rules: { api: { limit: 100, window: "month", ...fields } },
    env: { ADMIN_TOKEN },
    objects: hideNames,
  });
  const isolate = site.startIsolate();
  return { site, isolate, limiter: isolate.limiter };
}

it.each([false, true])("forget erases a client, with usage = %s", async (usage) => {
  const { site, isolate, limiter } = await start({ usage });
  await limiter.limit("api", "ann");
  await site.advance(MINUTE);
  expect(await callApi(isolate, "forget", { rule: "*", key: "ann" })).toMatchObject({
    found: { rules: ["api"] },
  });
  expect(await limiter.peek("api", "ann")).toMatchObject({ remaining: 100 });
  if (usage) {
    expect(await limiter.usage("api", "ann")).toMatchObject({ allowed: 0 });
  }
  expect(site.logs("nameless-object")).toEqual([]);
});

describe.each([{}, { owners: 1 }, { owners: 4_096 }])("usage of a rule with %o", (fields) => {
  it("includes calls and reservations, and becomes final", async () => {
    const { site, limiter } = await start({ usage: true, ...fields });
    expect(await limiter.usage("api", "ann")).toMatchObject({ allowed: 0 });
    // An alarm now wakes the collectors, which have not stored their names yet.
    site.resetObjects();
    await site.advance(HOUR + 1_000);
    await limiter.limit("api", "ann", { cost: 2 });
    const { receipt = "" } = await limiter.reserve("api", "ann", { cost: 10 });
    await site.startIsolate().limiter.settle(receipt, 7);
    await site.advance(MINUTE);
    expect(await limiter.usage("api", "ann")).toMatchObject({ allowed: 9 });
    await site.advance(5 * DAY);
    expect(await limiter.usage("api", "ann", { at: START })).toMatchObject({ allowed: 9, final: true });
    expect(site.logs("nameless-object")).toEqual([]);
  });
});

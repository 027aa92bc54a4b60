/** A result names the account of the key `ann` as `key=ann`. In code, that text is the key of another client. */
import { describe, expect, it } from "vitest";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy } from "../support/deployment.ts";

describe.each(SETUPS)("%s", (setup) => {
  async function start(fields = {}) {
    const site = await deploy({
      rules: { api: { match: false, limit: 3, window: "month", ...fields } },
      worker: (scope) => ({ limiter: setUpLimiter(setup, scope) }),
    });
    const { limiter, service } = site.startIsolate();
    const add = (key: string, amount: number) => limiter.topUp("api", key, amount, { carryOver: true });
    const readCredits = async (key: string) => (await limiter.peek("api", key)).credits;
    return { limiter, service, add, readCredits };
  }

  const error = { code: "invalid-argument", message: expect.stringContaining('without "key="') };

  it.each([
    ["ann", {}],
    ["ann&bob=100%", {}],
    ["ann", { key: ["header:x-api-key"] }],
  ])("throws for the account of %s under %j, and changes nothing", async (key, fields) => {
    const { limiter, add, readCredits } = await start(fields);
    await limiter.limit("api", key);
    const { account = "" } = await add(key, 100);

    await expect(add(account, 500)).rejects.toMatchObject(error);
    await expect(add(account, -100)).rejects.toMatchObject(error);
    await expect(limiter.topUp("api", account, 500)).rejects.toMatchObject(error);
    expect([await readCredits(key), await readCredits(account)]).toEqual([100, undefined]);
  });

  it("accepts a program's own keys that start with key=", async () => {
    const { add, readCredits } = await start();
    await add("key=k1", 500);
    await add("k1", 1);
    await add("key=k1", 500);
    expect([await readCredits("key=k1"), await readCredits("k1")]).toEqual([1_000, 1]);
  });

  it("a user named key=ann has credits of their own, and cannot touch those of ann", async () => {
    const { limiter, add, readCredits } = await start();
    await add("ann", 100);
    await limiter.limit("api", "key=ann");
    await add("key=ann", 70);
    await add("key=ann", -20);
    expect([await readCredits("ann"), await readCredits("key=ann")]).toEqual([100, 50]);
  });

  it("the service binding, which operators use, still accepts the account", async () => {
    const { service, add, readCredits } = await start();
    const { account = "" } = await add("ann", 100);
    await service.topUp({ rule: "api", key: account, amount: 500, carryOver: true });
    expect(await readCredits("ann")).toBe(600);
  });
});

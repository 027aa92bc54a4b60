/** Balances and open reservations through an upgrade from version 0.3.0, and a rollback to 0.12.0. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { MINUTE } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";
import { COMMITS, loadRecording } from "./recording.ts";

describe("what version 0.3.0 has stored", () => {
  const { at, getSite, advance, now } = deployForEachTest({
    worker({ createLimiter }) {
      const limiter = createLimiter({
        rules: { api: { window: "year", limit: 10, key: ["header:x-api-key"] } },
      });
      return { limiter, fetch: () => new Response() };
    },
  });
  const { code } = at("LHR");
  const KEY = "header:x-api-key=k1";
  const buy = (amount: number, options = {}, key = KEY) =>
    code("topUp", "api", key, amount, { carryOver: true, ...options });
  const reserve = async (cost: number) => (await code("reserve", "api", KEY, { cost, hold: "1h" })).receipt;
  const expectBalance = async (credits: number) =>
    expect(await code("peek", "api", KEY)).toMatchObject({ credits, remaining: credits });

  it("is kept while each version settles the reservations of the other", async () => {
    const [first, second] = await loadRecording(getSite(), {
      name: "open-reservations",
      commit: COMMITS["0.3.0"],
      async write() {
        await buy(500);
        return [await reserve(30), await reserve(40)];
      },
    });
    let receipt = second;
    let balance = 440;
    for (const source of [undefined, PREVIOUS, undefined, PREVIOUS]) {
      await getSite().redeploy({ source });
      await expectBalance(balance);
      expect(await code("settle", receipt, 15)).toBe(true);
      receipt = await reserve(40);
      balance -= 15;
      await expectBalance(balance);
    }
    await code("settle", first);
    await code("settle", receipt, 0);
    await expectBalance(420);
  });

  it("pays for an open reservation with credits that expire after the upgrade", async () => {
    const receipt = await loadRecording(getSite(), {
      name: "reservation-of-expiring-credits",
      commit: COMMITS["0.3.0"],
      async write() {
        await buy(50);
        await buy(50, { expiresAt: now() + MINUTE });
        return reserve(60);
      },
    });
    await advance(2 * MINUTE);
    expect(await code("settle", receipt)).toBe(true);
    await expectBalance(50);
  });

  it("makes a repeated purchase for a bare key a duplicate", async () => {
    await loadRecording(getSite(), {
      name: "spent-bare-purchase",
      commit: COMMITS["0.3.0"],
      async write() {
        await buy(50, { idempotencyKey: "payment" }, "k1");
        await code("limit", "api", KEY, { cost: 30 });
      },
    });
    expect(await buy(50, { idempotencyKey: "payment" }, "k1")).toMatchObject({ duplicate: true });
    await expectBalance(30);
    expect(await buy(5, { idempotencyKey: "next" }, "k1")).toMatchObject({ account: KEY, credits: 35 });
  });
});

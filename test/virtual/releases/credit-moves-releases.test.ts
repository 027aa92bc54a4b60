/** Moves of credits that version 0.3.0 has stored, exported or copied, and rollbacks to 0.12.0. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { deployShop } from "../support/credit-shop.ts";
import { SECOND } from "../support/deployment.ts";
import { COMMITS, loadRecording } from "./recording.ts";

const OLD = { source: PREVIOUS };
const NEW = { source: undefined };

describe("after an upgrade from 0.3.0", () => {
  it("its export moves credits, and a rollback keeps the result", async () => {
    const { site, buy, spend, rotate, redeploy, move, exportCredits, importCredits, getBalance } =
      await deployShop();
    const file = await loadRecording(site, {
      name: "exported-credits",
      commit: COMMITS["0.3.0"],
      async write() {
        await buy("ann", 110);
        await spend("ann", 10);
        await rotate(1);
        return exportCredits();
      },
    });
    await rotate(1);
    expect(await exportCredits()).toEqual(file);
    expect(await importCredits(file)).toEqual({ imported: 1, expired: 0, failed: [] });
    await redeploy(OLD);
    await importCredits(file);
    expect(await spend("ann", 30)).toMatchObject({ credits: 70 });
    await rotate(0);
    expect(await getBalance("ann")).toBe(0);
    await move();
    expect(await getBalance("ann")).toBe(70);
  });

  it("the copies that its move has left are reported, and the latest balances move", async () => {
    const { site, buy, spend, rotate, move, getBalance } = await deployShop();
    const keys = ["ann", "bob", "cy"];
    await loadRecording(site, {
      name: "copied-balances",
      commit: COMMITS["0.3.0"],
      async write() {
        for (const key of keys) {
          await buy(key, 100);
        }
        await rotate(1);
        await buy("ann", 900);
        await move();
        await Promise.all([spend("bob", 90), spend("cy", 100)]);
        await site.advance(2 * SECOND);
      },
    });
    for (const secret of [2, 3]) {
      await rotate(secret);
      expect(await move()).toMatchObject({ imported: 2, skipped: Array(3).fill({ code: "duplicate" }) });
      expect(await Promise.all(keys.map(getBalance))).toEqual([1_000, 10, 0]);
    }
  });

  it.each(["a prune", "a lost reply", "an undone rotation"])(
    "a marked copy does not count after %s",
    async (event) => {
      const { site, buy, spend, http, rotate, move, exportCredits, importCredits, getBalance } =
        await deployShop();
      await loadRecording(site, {
        name: event === "a prune" ? "copied-balance-with-override" : "copied-balance",
        commit: COMMITS["0.3.0"],
        async write() {
          await buy("ann", 100);
          if (event === "a prune") {
            await http("override", { rule: "api", key: "ann", limit: 1, seconds: 3_600 });
          }
          await rotate(1);
          await move();
          await buy("ann", 900);
          await site.advance(2 * SECOND);
        },
      });
      await rotate(1);
      const file = await exportCredits();
      let sent = 0;
      // Two reads precede the mark.
      site.network.inject({ to: "owner", method: "command" }, () =>
        sent++ === 2 && event === "a lost reply" ? { losesReply: true } : undefined,
      );
      expect((await importCredits(file)).skipped).toMatchObject([{ code: "duplicate" }]);
      await http("prune", { rule: "api" });
      await rotate(event === "an undone rotation" ? 0 : 2);
      const { success } = await spend("ann", 1);
      await move();
      expect(await getBalance("ann")).toBe(success ? 999 : 1_000);
    },
  );

  it("a repeat of its purchase for a bare key describes the counter that is in use", async () => {
    const { site, buy, spend } = await deployShop(
      {},
      {
        window: "month",
        limit: 0,
        key: ["header:x-api-key"],
      },
    );
    const deliver = () => buy("k1", 100, { idempotencyKey: "payment" });
    await loadRecording(site, {
      name: "bare-purchase",
      commit: COMMITS["0.3.0"],
      async write() {
        await deliver();
        await site.advance(2 * SECOND);
      },
    });
    await spend("header:x-api-key=k1", 30);
    expect(await deliver()).toMatchObject({ duplicate: true, credits: 70, account: "header:x-api-key=k1" });
  });
});

describe.skipIf(PREVIOUS === undefined)("with version 0.12.0", () => {
  it.each([true, false])(
    "an interrupted move outlasts a rollback (repeated there: %s)",
    async (isRepeated) => {
      const { buy, edit, redeploy, exportCredits, importCredits, importInterrupted, getBalance } =
        await deployShop();
      await buy("ann", 100);
      await edit({ time_zone: "Asia/Tokyo" });
      const file = await exportCredits();
      await importInterrupted(file, 4);
      await redeploy(OLD);
      await exportCredits();
      await buy("ann", 5, { idempotencyKey: "payment" });
      if (isRepeated) {
        await importCredits(file);
      }
      await redeploy(NEW);
      await importCredits(file);
      expect(await getBalance("ann")).toBe(105);
      await edit({});
      await buy("ann", 1);
      await importCredits(await exportCredits());
      expect(await getBalance("ann")).toBe(106);
    },
  );

  it("a purchase for a bare key counts once, side by side and after a rollback", async () => {
    const { site, buy, rotate, redeploy, move, exportCredits } = await deployShop(OLD, {
      window: "month",
      limit: 0,
      key: ["header:authorization"],
    });
    const deliver = () => buy("k1", 100, { idempotencyKey: "payment" });
    await site.redeployWorkers(NEW);
    site.evictIsolates();
    expect(await deliver()).toMatchObject({ credits: 100 });
    await redeploy();
    await rotate(1);
    await deliver();
    await move();
    await redeploy(OLD);
    await deliver();
    expect(await exportCredits(false)).toMatchObject([{ lots: [{ amount: 100 }] }]);
  });
});

/** Moves of credits that version 0.3.0 has stored, exported or copied, and rollbacks to that version. */
import { readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { RELEASE_0_3, releasedSource } from "../../../loadtest/tools/released.ts";
import { deployShop } from "../support/credit-shop.ts";

const OLD = { source: releasedSource(RELEASE_0_3) };
const NEW = { source: undefined };

describe.skipIf(OLD.source === undefined)("with version 0.3.0", () => {
  it("its export moves credits once the objects are upgraded, and a rollback keeps the result", async () => {
    const { site, buy, spend, rotate, redeploy, move, exportCredits, importCredits, getBalance } =
      await deployShop(OLD);
    await buy("ann", 110);
    await spend("ann", 10);
    await rotate(1);
    const file = await exportCredits();
    await site.redeployWorkers(NEW);
    site.evictIsolates();
    expect(await exportCredits()).toEqual(file);
    expect((await importCredits(file)).failed).toMatchObject([{ code: "unavailable" }]);
    await redeploy();
    expect(await importCredits(file)).toEqual({ imported: 1, expired: 0, failed: [] });
    await redeploy(OLD);
    await importCredits(file);
    expect(await spend("ann", 30)).toMatchObject({ credits: 70 });
    await rotate(0);
    expect(await getBalance("ann")).toBe(0);
    await move();
    expect(await getBalance("ann")).toBe(70);
  });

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

  it("the copies that its move has left are reported, and the latest balances move", async () => {
    const { buy, spend, rotate, redeploy, move, getBalance } = await deployShop(OLD);
    const keys = ["ann", "bob", "cy"];
    for (const key of keys) {
      await buy(key, 100);
    }
    await rotate(1);
    await buy("ann", 900);
    await move();
    await Promise.all([spend("bob", 90), spend("cy", 100)]);
    await redeploy(NEW);
    for (const secret of [2, 3]) {
      await rotate(secret);
      expect(await move()).toMatchObject({ imported: 2, skipped: Array(3).fill({ code: "duplicate" }) });
      expect(await Promise.all(keys.map(getBalance))).toEqual([1_000, 10, 0]);
    }
  });

  it.each(["a prune", "a lost reply", "an undone rotation"])(
    "a marked copy does not count after %s",
    async (event) => {
      const { site, buy, spend, http, rotate, redeploy, move, exportCredits, importCredits, getBalance } =
        await deployShop(OLD);
      await buy("ann", 100);
      if (event === "a prune") {
        await http("override", { rule: "api", key: "ann", limit: 1, seconds: 3_600 });
      }
      await rotate(1);
      await move();
      await buy("ann", 900);
      await redeploy(NEW);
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

  it("a repeat of its purchase for a bare key describes the counter that is in use", async () => {
    const { buy, spend, redeploy } = await deployShop(OLD, {
      window: "month",
      limit: 0,
      key: ["header:x-api-key"],
    });
    const deliver = () => buy("k1", 100, { idempotencyKey: "payment" });
    await deliver();
    await redeploy(NEW);
    await spend("header:x-api-key=k1", 30);
    expect(await deliver()).toMatchObject({ duplicate: true, credits: 70, account: "header:x-api-key=k1" });
  });

  it("the upgrade guide's script finds its duplicates", async () => {
    const { buy, rotate, redeploy, move, cli } = await deployShop(OLD, {
      window: "month",
      limit: 0,
      key: ["header:authorization"],
    });
    await buy("header:authorization=moved", 100);
    await rotate(1);
    await buy("header:authorization=moved", 1);
    await move();
    await buy("bare", 5);
    await buy("header:authorization=single", 7);
    await redeploy(NEW);
    const files: Record<string, string> = {
      "./active.json": (await cli("export")).stdout,
      "./inactive.json": (await cli("export", "--inactive")).stdout,
    };
    const guide = readFileSync("docs/upgrading/from-0-7-0.md", "utf8");
    const lines: string[] = [];
    runInNewContext(/(?<=<<'EOF').*?(?=EOF)/s.exec(guide)?.[0] ?? "", {
      require: (name: string) => JSON.parse(files[name] as string),
      console: { log: (...parts: unknown[]) => lines.push(parts.join(" ")) },
    });
    expect(lines.sort()).toEqual([
      expect.stringMatching(/^api header:authorization=Bearer.+bare active 5$/),
      "api header:authorization=bare active 5",
      "api header:authorization=moved active 101",
      "api header:authorization=moved inactive 100",
      "api key=bare active 5",
    ]);
  });
});

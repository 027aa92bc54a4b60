/** An export and an import move credits after a rotation or an edit, or restore them from a backup. */
import { describe, expect, it } from "vitest";
import { writeInput } from "./support/command.ts";
import { deployShop, sumEntries } from "./support/credit-shop.ts";
import { DAY } from "./support/deployment.ts";

const TOKYO = { time_zone: "Asia/Tokyo" };

describe("a move", () => {
  it.each(["a second rotation", "an undone edit"])("keeps the latest balances after %s", async (change) => {
    const { buy, spend, rotate, edit, move, getBalance, exportCredits } = await deployShop();
    const isRotation = change === "a second rotation";
    const keys = ["ann", "bob", "cy"];
    for (const key of keys) await buy(key, 100);
    await (isRotation ? rotate(1) : edit({ ...TOKYO, owners: 2 }));
    await move();
    await Promise.all([buy("ann", 900), spend("bob", 90), spend("cy", 100)]);
    await (isRotation ? rotate(2) : edit({}));
    const result = await move();
    expect(await Promise.all(keys.map(getBalance))).toEqual([1_000, 10, 0]);
    expect(result).toEqual({ imported: 2, expired: 0, failed: [] });
    expect(await exportCredits()).toEqual([]);
  });

  it("takes the current balance once, even from an old file that two operators import at once", async () => {
    const { buy, spend, rotate, getBalance, exportCredits, importCredits } = await deployShop();
    await buy("ann", 100, { idempotencyKey: "payment" });
    const file = await exportCredits(false);
    await spend("ann", 30);
    await rotate(1);
    await Promise.all([importCredits(file), importCredits(file)]);
    expect(await getBalance("ann")).toBe(70);
    expect(await importCredits(file)).toMatchObject({ imported: 0, skipped: [{ index: 0, code: "empty" }] });
    expect(await buy("ann", 100, { idempotencyKey: "payment" })).toMatchObject({
      duplicate: true,
      credits: 70,
    });
  });

  it.each([
    ["the same rule", TOKYO],
    ["the first rule", {}],
    ["a third rule", { window: "year" }],
  ])("that was interrupted at any step is finished under %s", async (_, next) => {
    const { buy, edit, move, exportCredits, importInterrupted } = await deployShop();
    // Two reads precede the five steps.
    const counts = [3, 4, 5, 6];
    for (const count of counts) await buy(`after-${count}`, 100);
    await edit(TOKYO);
    for (const entry of await exportCredits())
      expect((await importInterrupted([entry], Number(entry.key?.at(-1)))).failed).toMatchObject([
        { code: "unavailable" },
      ]);
    await edit(next);
    expect((await move()).failed).toEqual([]);
    expect((await exportCredits(false)).map((entry) => sumEntries([entry]))).toEqual([100, 100, 100, 100]);
    expect(await exportCredits()).toEqual([]);
  });

  it("leaves reserved credits for their settlement, and a repeat moves the rest", async () => {
    const { buy, code, rotate, move, getBalance } = await deployShop();
    await buy("ann", 100);
    const { receipt } = await code("reserve", "api", "ann", { cost: 60, hold: "10m" });
    await rotate(1);
    expect(await move()).toMatchObject({ imported: 1, warnings: [{ code: "reserved" }] });
    expect(await getBalance("ann")).toBe(40);
    await code("settle", receipt, 25);
    await move();
    expect(await getBalance("ann")).toBe(75);
  });
});

describe("a backup", () => {
  it("does not bring back credits that were spent or taken back", async () => {
    const { site, buy, spend, exportCredits, importCredits } = await deployShop();
    await Promise.all([buy("ann", 100), buy("bob", 100)]);
    const file = await exportCredits(false);
    await Promise.all([spend("ann", 100), buy("bob", -100)]);
    await site.advance(2 * DAY);
    expect((await importCredits(file)).skipped).toMatchObject([{ code: "known" }, { code: "known" }]);
    expect(await exportCredits(false)).toEqual([]);
  });

  it("restores an unknown balance once, with a warning", async () => {
    const first = await deployShop();
    await first.buy("ann", 100);
    const file = writeInput((await first.cli("export")).stdout);
    const { cli, rotate, getBalance } = await deployShop();
    await rotate(1);
    expect((await cli("import", file)).stdout).toContain(
      'credits[0] "key=ann": warning: restored a balance of 100',
    );
    expect(JSON.parse((await cli("import", file, "--json")).stdout)).toMatchObject({
      imported: 0,
      skipped: [{ code: "known" }],
    });
    expect(await getBalance("ann")).toBe(100);
  });

  it("reports entries that have expired or do not name one counter", async () => {
    const { site, buy, exportCredits, importCredits } = await deployShop(
      {},
      { window: "month", limit: 0, key: ["header:authorization"] },
    );
    await buy("header:authorization=ann", 5);
    const [entry] = await exportCredits(false);
    const expired = { rule: "api", key: "key=cy", at: 1, owed: 0, lots: [{ amount: 5, until: site.now }] };
    expect(
      await importCredits([{ ...entry, key: "bob" }, { ...entry, key: "key=bob" }, expired]),
    ).toMatchObject({
      imported: 0,
      expired: 1,
      warnings: [{ index: 2, code: "expired" }],
      failed: [
        { message: expect.stringContaining("several counters") },
        { message: expect.stringContaining("different clients") },
      ],
    });
  });
});

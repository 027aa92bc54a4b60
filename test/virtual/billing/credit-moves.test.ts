/** An export and an import move credits after a rotation or an edit, or restore them from a backup. */
import { describe, expect, it } from "vitest";
import { decodeRow } from "../../../shared/owner/row.ts";
import { decodeCommand } from "../../../shared/protocol/command-schema.ts";
import { writeInput } from "../support/command.ts";
import { deployShop, sumEntries } from "../support/credit-shop.ts";
import { DAY } from "../support/deployment.ts";

const TOKYO = { time_zone: "Asia/Tokyo" };

describe("a move", () => {
  it.each(["a second rotation", "an undone edit"])("keeps the latest balances after %s", async (change) => {
    const { buy, spend, rotate, edit, move, getBalance, exportCredits } = await deployShop();
    const isRotation = change === "a second rotation";
    const keys = ["ann", "bob", "cy"];
    for (const key of keys) {
      await buy(key, 100);
    }
    await (isRotation ? rotate(1) : edit({ ...TOKYO, owners: 2 }));
    await move();
    await Promise.all([buy("ann", 900), spend("bob", 90), spend("cy", 100)]);
    await (isRotation ? rotate(2) : edit({}));
    const result = await move();
    expect(await Promise.all(keys.map(getBalance))).toEqual([1_000, 10, 0]);
    // After an edit, credits follow by themselves.
    expect(result).toEqual({ imported: isRotation ? 2 : 0, expired: 0, failed: [] });
    expect(await exportCredits()).toEqual([]);
  });

  it("finds its source on any page of the list", async () => {
    const { buy, spend, edit, http, importCredits, getBalance } = await deployShop({
      constants: { PAGE_SIZE_MAX: 1 },
    });
    const keys = ["ann", "bob"];
    for (const key of keys) {
      await buy(key, 100);
    }
    const first = await http("credits?limit=1");
    const second = await http(`credits?limit=1&cursor=${first.cursor}`);
    for (const key of keys) {
      await spend(key, 30);
    }
    await edit(TOKYO);
    expect(await importCredits([...first.credits, ...second.credits])).toEqual({
      imported: 2,
      expired: 0,
      failed: [],
    });
    expect(await Promise.all(keys.map(getBalance))).toEqual([70, 70]);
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
    for (const count of counts) {
      await buy(`after-${count}`, 100);
    }
    await edit(TOKYO);
    for (const entry of await exportCredits()) {
      expect((await importInterrupted([entry], Number(entry.key?.at(-1)))).failed).toMatchObject([
        { code: "unavailable" },
      ]);
    }
    await edit(next);
    expect((await move()).failed).toEqual([]);
    expect((await exportCredits(false)).map((entry) => sumEntries([entry]))).toEqual([100, 100, 100, 100]);
    expect(await exportCredits()).toEqual([]);
  });

  it("and the commands before it act once if each loses its first reply", async () => {
    const { site, buy, code, rotate, move, getBalance } = await deployShop();
    const seen = new Set<string | undefined>();
    site.network.inject({ to: "owner", method: "command" }, ({ args }) => {
      const command = decodeCommand(args[0] as Uint8Array);
      if (!command.ok || command.value.call?.isRepeat) {
        return undefined;
      }
      seen.add(command.value.action.kind);
      return { losesReply: true };
    });
    await buy("ann", 100);
    await buy("ann", -10);
    await code("settle", (await code("reserve", "api", "ann", { cost: 60 })).receipt, 25);
    await code("refund", "api", "ann", { cost: 5 });
    await rotate(1);
    expect(await move()).toEqual({ imported: 1, expired: 0, failed: [] });
    expect(await getBalance("ann")).toBe(70);
    expect(seen).toContain("transfer");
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

describe("a webhook that is sent again before the move", () => {
  it("counts once, also after further moves", async () => {
    const { buy, spend, rotate, move, getBalance } = await deployShop();
    const deliver = async () => {
      await buy("ann", 100, { idempotencyKey: "payment" });
      await buy("ann", -30, { idempotencyKey: "refund" });
    };
    await deliver();
    for (const [index, secret] of [1, 0, 1, 2].entries()) {
      await rotate(secret);
      if (index !== 2) {
        await deliver();
      }
      await move();
      await deliver();
      expect(await getBalance("ann")).toBe(70 - index);
      await spend("ann", 1);
    }
  });

  it.each([
    [0, 150],
    [2, 50],
  ])("costs no lasting credits if its own expire (move after %i days)", async (days, balance) => {
    const { site, buy, rotate, move, getBalance } = await deployShop();
    const promotion = { idempotencyKey: "promotion", expiresAt: site.now + DAY };
    await buy("ann", 50);
    await buy("ann", 100, promotion);
    await rotate(1);
    await buy("ann", 100, promotion);
    await site.advance(days * DAY);
    await move();
    expect(await getBalance("ann")).toBe(balance);
    await site.advance(DAY);
    expect(await getBalance("ann")).toBe(50);
  });
});

describe("customers with the same masked key", () => {
  const MASKED = { env: { KEY_DISPLAY: "masked" } };

  it("do not get each other's credits after an interrupted move", async () => {
    const { buy, redeploy, rotate, exportCredits, importCredits, importInterrupted, getBalance } =
      await deployShop();
    await redeploy(MASKED);
    await buy("customer-1", 100);
    await rotate(1);
    await importInterrupted([{ ...(await exportCredits())[0], key: "customer-1" }], 6);
    await buy("customer-2", 7);
    await rotate(2);
    const file = await exportCredits();
    for (const [key, amount] of Object.entries({ "customer-2": 7, "customer-1": 100 })) {
      await importCredits([{ ...file.find((entry) => sumEntries([entry]) === amount), key }]);
      expect(await getBalance(key)).toBe(amount);
    }
  });

  it("fit in one import", async () => {
    const { buy, redeploy, exportCredits, importCredits } = await deployShop();
    await redeploy(MASKED);
    for (let number = 0; number < 30; number += 1) {
      await buy(`customer-${number}`, 1);
    }
    expect(await importCredits(await exportCredits(false))).toMatchObject({ failed: [] });
  });
});

describe("an entry with a bare key", () => {
  const BY_TOKEN = { window: "month", limit: 5, key: ["header:authorization"] } as const;

  it("goes where a purchase would, once", async () => {
    const { spend, exportCredits, importCredits } = await deployShop({}, BY_TOKEN);
    const lots = [{ amount: 5, until: "forever" }];
    const file = ["new", "used"].map((key) => ({ rule: "api", key, at: 1, owed: 0, lots }));
    await spend("used", 1);
    expect((await importCredits(file)).warnings).toMatchObject([
      { message: expect.stringContaining("header:authorization=Bearer new") },
      { message: expect.stringContaining("key=used") },
    ]);
    await spend("new", 1);
    expect((await importCredits(file)).skipped).toMatchObject([{ code: "known" }, { code: "known" }]);
    expect(sumEntries(await exportCredits(false))).toBe(10);
  });

  it("moves the balance that its hash names", async () => {
    const { buy, rotate, exportCredits, importCredits, getBalance } = await deployShop({}, BY_TOKEN);
    await buy("k1", 100);
    const file = [{ ...(await exportCredits(false))[0], key: "k1" }];
    expect((await importCredits(file)).skipped).toMatchObject([{ code: "known" }]);
    await rotate(1);
    expect(await importCredits(file)).toMatchObject({ imported: 1, warnings: [{ code: "account" }] });
    expect(await getBalance("header:authorization=Bearer k1")).toBe(100);
  });
});

it.each([3, 4, 5, 7])(
  "an erasure after %i commands of a move leaves no key and no credits",
  async (count) => {
    const { site, buy, code, http, rotate, exportCredits, importInterrupted } = await deployShop();
    await buy("annabel", 100, { idempotencyKey: "payment" });
    await code("reserve", "api", "annabel", { cost: 10 });
    await rotate(1);
    await importInterrupted(await exportCredits(), count);
    const readRows = () =>
      JSON.stringify(
        site.objects("owner").flatMap(({ storage }) => [...storage.rows.values()].map(decodeRow)),
      );
    expect(readRows()).toContain("annabel");
    await http("forget", { key: "annabel", rule: "api" });
    expect(readRows()).not.toMatch(/annabel|credits|transfers/);
    expect([await exportCredits(), await exportCredits(false)]).toEqual([[], []]);
  },
);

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
        { message: expect.stringContaining("different clients") },
        { message: expect.stringContaining("different clients") },
      ],
    });
  });
});

/** Credits alongside version 0.12.0, and after a rollback to it. */
import { describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import type * as Owner from "../../shared/owner/accounts.ts";
import { importPrevious, PREVIOUS } from "../previous-release.ts";
import { at, TestOwner } from "../unit/support/test-owner.ts";
import { createDeployment } from "./restartable-worker.ts";

describe.skipIf(PREVIOUS === undefined)("credits and version 0.12.0", { shuffle: false }, async () => {
  const source = PREVIOUS ?? "";
  const { deploy, code, cli, setMonth, now, writeFile, log } = await createDeployment();
  const KEYS = ["active", "idle", "refunded"];
  const readBalances = () => Promise.all(KEYS.map(async (key) => (await code("peek", "api", key)).credits));
  let backup = "";

  it("old Workers spend credits at the current Durable Objects", async () => {
    await deploy();
    await Promise.all(
      KEYS.map((key) => code("topUp", "api", key, 500, { carryOver: true, idempotencyKey: "payment" })),
    );
    // The owners announce the credits after the calls have returned.
    const readExport = async () => (await cli("export")).output;
    await expect
      .poll(async () => JSON.parse(await readExport()).credits?.length, { timeout: 60_000 })
      .toBe(3);
    await deploy({ source, objects: ROOT });
    for (const key of KEYS) {
      expect(await code("limit", "api", key, { cost: 110 })).toMatchObject({
        success: true,
        credits: 400,
        remaining: 400,
      });
    }
    await deploy();
    expect(await readBalances()).toEqual([400, 400, 400]);
    backup = await writeFile(await readExport());
  });

  it("old Durable Objects take new credits and dated refunds", async () => {
    await deploy({ objects: source });
    expect(await code("topUp", "api", "active", 5, { carryOver: true })).toMatchObject({ credits: 405 });
    expect(await code("refund", "api", "refunded", { cost: 20, chargedAt: now() })).toMatchObject({
      credits: 420,
    });
  });

  it("a rollback keeps the balances and the purchases, and reads the export", async () => {
    await deploy({ source });
    expect(await readBalances()).toEqual([405, 400, 420]);
    expect(
      await code("topUp", "api", "active", 500, { carryOver: true, idempotencyKey: "payment" }),
    ).toMatchObject({ duplicate: true });
    expect((await cli("import", backup)).code).toBe(0);
    expect(await readBalances()).toEqual([405, 400, 420]);
  });

  it("a rollback of months loses no balance", async () => {
    await setMonth(6);
    await code("limit", "api", "active", { cost: 25 });
    await deploy();
    expect(await readBalances()).toEqual([390, 400, 420]);
    expect(log.filter((line) => line.includes("unreadable"))).toEqual([]);
  });
});

it.skipIf(PREVIOUS === undefined)(
  "the alarm of version 0.12.0 keeps the row of an idle client with credits",
  async () => {
    const { Accounts } = await importPrevious<typeof Owner>("shared/owner/accounts.ts");
    const owner = new TestOwner();
    owner.command({ kind: "adjust", type: "add-credits", amount: 5, id: "1".repeat(16) });
    const swept = new Accounts().sweep([["row", owner.row]], at(10 * 365 * 86_400_000));
    expect(swept).toMatchObject({ expired: [], unreadable: undefined });
  },
);

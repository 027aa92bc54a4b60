/** Credits alongside version 0.2.0, and after a rollback to it. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import type * as Owner from "../../shared/owner/accounts.ts";
import { RELEASE_0_2, SOURCE_0_2 } from "../release-0.2.ts";
import { at, TestOwner } from "../unit/support/test-owner.ts";
import { createDeployment } from "./restartable-worker.ts";

describe.skipIf(SOURCE_0_2 === undefined)(
  `credits and release ${RELEASE_0_2}`,
  { shuffle: false },
  async () => {
    const source = SOURCE_0_2 ?? "";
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
          limit: 510,
          remaining: 400,
        });
      }
      await deploy();
      expect(await readBalances()).toEqual([400, 400, 400]);
      backup = await writeFile(await readExport());
    });

    it("old Durable Objects refuse new credits and dated refunds, so that the caller retries", async () => {
      await deploy({ objects: source });
      const error = expect.stringContaining("runs another release");
      expect(await code("topUp", "api", "active", 5, { carryOver: true })).toEqual({ error });
      expect(await code("refund", "api", "active", { chargedAt: now() })).toEqual({ error });
    });

    it("a rollback freezes the balances, and keeps the counters", async () => {
      await deploy({ source });
      expect(await code("peek", "api", "active")).toMatchObject({ success: false, limit: 10 });
      expect(JSON.parse((await cli("export")).output)).toEqual({ blocks: [], overrides: [] });
      await code("reset", "api", "active");
      await code("limit", "api", "active", { cost: 50, limit: 100 });
      await code("refund", "api", "refunded", { idempotencyKey: "job" });
      await deploy();
      expect(await readBalances()).toEqual([400, 400, 400]);
      expect(
        await code("topUp", "api", "active", 500, { carryOver: true, idempotencyKey: "payment" }),
      ).toMatchObject({ duplicate: true });
    });

    it("a rollback of months loses only balances with an idempotent adjustment, and an import restores them", async () => {
      await deploy({ source });
      await code("refund", "api", "refunded", { idempotencyKey: "another job" });
      await setMonth(6);
      await Promise.all(["active", "refunded"].map((key) => code("setCount", "api", key, 3)));
      await deploy();
      expect(await readBalances()).toEqual([400, 400, undefined]);
      await code("limit", "api", "active", { cost: 17 });
      expect((await cli("import", backup)).code).toBe(0);
      expect(await readBalances()).toEqual([390, 400, 400]);
      expect(log.filter((line) => line.includes("unreadable"))).toEqual([]);
    });
  },
);

it.skipIf(SOURCE_0_2 === undefined)(
  `the alarm of release ${RELEASE_0_2} keeps the row of an idle client with credits`,
  async () => {
    const { Accounts }: typeof Owner = await import(join(SOURCE_0_2 ?? "", "shared/owner/accounts.ts"));
    const owner = new TestOwner();
    owner.command({ kind: "adjust", type: "add-credits", amount: 5, id: "1".repeat(16) });
    const swept = new Accounts().sweep([["row", owner.row]], at(10 * 365 * 86_400_000));
    expect(swept).toMatchObject({ expired: [], unreadable: undefined });
  },
);

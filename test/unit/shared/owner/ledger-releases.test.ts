/** A row has the ledger, and the sums that the previous release reads. */
import { expect, it } from "vitest";
import type * as Owner from "../../../../shared/owner/accounts.ts";
import { importPrevious, PREVIOUS } from "../../../previous-release.ts";
import { MINUTE, TestOwner } from "../../support/test-owner.ts";

it.runIf(PREVIOUS)("a row with 90 periods of credits is at most 1.6 times as large as it was", async () => {
  const { Accounts } = await importPrevious<typeof Owner>("shared/owner/accounts.ts");
  const [current, previous] = [new TestOwner(), new TestOwner()];
  previous.accounts = new Accounts();

  const [size = 0, previousSize = 0] = [current, previous].map((owner) => {
    owner.command({ kind: "adjust", type: "add-credits", amount: 1_000_000 });
    for (let period = 0; period < 90; period += 1) {
      expect(owner.result({ kind: "charge", amount: 110 }, period * MINUTE).credits).toBe(
        999_900 - 100 * period,
      );
    }
    return owner.row?.length;
  });
  expect(size / previousSize).toBeLessThanOrEqual(1.6);
});

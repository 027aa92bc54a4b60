import { expect, it } from "vitest";
import { findBrokenInvariant } from "../../../../shared/owner/billing/invariants.ts";
import { at, MINUTE, TestOwner } from "../../support/test-owner.ts";

function createCustomer(): TestOwner {
  const owner = new TestOwner();
  owner.command({ kind: "adjust", type: "add-credits", amount: 100 });
  return owner;
}

const overage = (amount: number) => [{ amount, start: at(0), end: at(MINUTE) }];

it.each([
  ["amounts", { overage: overage(-1) }],
  ["top-up", { topUp: { amount: 5, spent: 6, at: at(0) } }],
  [
    "balance",
    { credits: { lots: [{ amount: 1, until: at(MINUTE) }], owed: 1, periods: [{ own: 0, counted: 0 }] } },
  ],
  ["counter", { topUp: { amount: 5, spent: 5, at: at(0) } }],
  ["debt", { usage: [{ at: at(2 * MINUTE), cost: 1 }] }],
  ["overage", { usage: [{ at: at(0), cost: 1 }], overage: overage(1) }],
])("the invariant %s is found broken", (name, damage) => {
  const { account } = createCustomer();
  expect(findBrokenInvariant(account, at(0))).toBeUndefined();
  expect(findBrokenInvariant(Object.assign(account, damage), at(0))).toBe(name);
});

it("a broken invariant throws", () => {
  const owner = createCustomer();
  owner.account.credits &&= { ...owner.account.credits, owed: 1 };
  expect(() => owner.command({ kind: "peek" })).toThrow("broken invariant: balance under login");
});

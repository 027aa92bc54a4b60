/** Credits and a lease that an isolate still holds from before a downgrade. */
import { expect, it } from "vitest";
import { createCall } from "../../support/lease-request-fixtures.ts";
import { A, ago, at, B, TestOwner } from "../../support/test-owner.ts";

it("does not report an unused lease above the new limit as remaining quota", () => {
  const owner = new TestOwner({ limit: 40, lease: 0.5 });
  owner.getReply({ source: A, spent: 11, credit: 11, recent: [ago(0, 11)], refill: true, leaseMax: 3 });
  const rule = { ...owner.rule, limit: 8 };
  const command = (action: Parameters<TestOwner["command"]>[0]) => {
    const { reply } = owner.accounts.executeCommand(
      { rule, key: owner.account.key, action, call: createCall(at(10)) },
      at(10),
    );
    return "result" in reply ? reply.result : undefined;
  };
  command({ kind: "adjust", type: "add-credits", amount: 21 });
  expect(command({ kind: "peek", cost: 1 })).toMatchObject({ count: 11, lent: 3, limit: 32, remaining: 21 });
  expect(owner.getReply({ source: B, rule }, 20).remaining).toBe(21);
});

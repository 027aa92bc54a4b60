/** A set count that is the first message to bring a temporary rule change to the owner. */
import { describe, expect, it } from "vitest";
import type { CommandReply } from "../../../../../shared/protocol/commands.ts";
import { buildLeaseRequest, createCall } from "../../../support/lease-request-fixtures.ts";
import { at, MINUTE, T0, TestOwner } from "../../../support/test-owner.ts";

/** Sets a count in a token bucket of 10 tokens, whose limit a temporary change replaces. */
function setCount(amount: number, changedLimit: number, keepsLimit: boolean): CommandReply {
  const { accounts, rule } = new TestOwner({ algorithm: "token-bucket", limit: 10, burst: 10 });
  const change = { id: T0 * 1_000, until: at(MINUTE), limit: changedLimit };
  const action = { kind: "adjust", type: "set-count", amount } as const;
  const command = { rule, key: buildLeaseRequest().key, change, action, ...(keepsLimit && { keepsLimit }) };
  return accounts.executeCommand({ ...command, call: createCall(at(1_000)) }, at(1_000)).reply;
}

describe.each([false, true])("a set count with a new temporary change (keepsLimit: %s)", (keepsLimit) => {
  it("is refused if it exceeds the lowered size of the bucket", () => {
    expect(setCount(8, 2, keepsLimit)).toEqual({ error: "count-too-large" });
  });

  it("is accepted if it fits the raised size of the bucket", () => {
    expect(setCount(15, 20, keepsLimit)).toMatchObject({ result: { count: 15, limit: 20 } });
  });
});

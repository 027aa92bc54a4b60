/** The cases in which an owner must not keep a client's first reservation only in memory. */
import { expect, it } from "vitest";
import { TestOwner } from "../../../support/test-owner.ts";

const ATTEMPT = { want: [1], wantOpen: [0], refill: false };

it("defers the write for 2 s, and states no epoch until then", () => {
  const owner = new TestOwner({ countsFailures: true });
  expect(owner.getReply(ATTEMPT)).toMatchObject({ credit: 1, epoch: 0 });
  expect(owner.pass(1_999).row).toBeUndefined();
  expect(owner.pass(2_000).restart().account.leases.hasRunningRequests).toBe(true);
});

it.each([
  ["the isolate knows an epoch, and would discard a reply without one", { epochSeen: 1 }],
  ["the request has a limit from code", { codeLimit: 7 }],
])("writes at once if %s", (_, fields) => {
  const owner = new TestOwner({ countsFailures: true });
  // A right password has left the account in memory.
  owner.receive(ATTEMPT);
  owner.receive({ seq: 2, refill: false });
  expect(owner.row).toBeUndefined();
  expect(owner.receive({ ...ATTEMPT, seq: 3, ...fields })).toMatchObject({
    stored: true,
    reply: { epoch: 1 },
  });
});

it("writes at once under high load", () => {
  const owner = new TestOwner({ countsFailures: true });
  for (let client = 0; client < 200; client++) {
    owner.receive({ ...ATTEMPT, key: String(client).padStart(32, "0") }, client / 2);
  }
  expect(owner.receive(ATTEMPT, 100)).toMatchObject({ stored: true });
});

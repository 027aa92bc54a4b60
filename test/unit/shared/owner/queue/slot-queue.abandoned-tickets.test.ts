/** A ticket whose caller has left stays in the stored row, and must not take quota when that row is loaded. */
import { describe, expect, it } from "vitest";
import { durationMs } from "../../../../../shared/time.ts";
import { formatTicket } from "../../../../../simulation/simulator/manual-owner.ts";
import { MINUTE, TestOwner } from "../../../support/test-owner.ts";

const LATER = 40 * 24 * 60 * MINUTE;

const acquire = (ticket: number, waitMs: number) =>
  ({
    kind: "acquire",
    ticket: formatTicket(ticket),
    cost: 10,
    waitedMs: durationMs(0),
    waitMs: durationMs(waitMs),
    remainingMs: durationMs(waitMs),
    holdMs: durationMs(MINUTE),
  }) as const;

/** Returns an owner whose quota is used up until MINUTE, and at which the tickets began to wait at `ms`. */
function createQueue(tickets: readonly number[], ms: number): TestOwner {
  const owner = new TestOwner();
  owner.result({ kind: "adjust", type: "set-count", amount: 10 });
  for (const ticket of tickets) {
    expect(owner.result(acquire(ticket, 100), ms).turn?.state).toBe("waits");
  }
  return owner;
}

describe.each([
  ["timed out", 0],
  ["got its slot just after its caller had left", MINUTE - 500],
])("a ticket that %s", (_title, ms) => {
  const load = (): TestOwner =>
    createQueue([1], ms)
      .pass(2 * MINUTE)
      .restart();

  it("does not reject a request", () => {
    expect(load().getReply({ want: [10], isLast: true }, LATER)).toMatchObject({ credit: 10, retryMs: [] });
  });

  it("does not reject a peek", () => {
    expect(load().result({ kind: "peek", cost: 10 }, LATER)).toMatchObject({ remaining: 10, retryAt: null });
  });

  it.each([0, 3_000])("does not delay a new ticket that may wait for %i ms", (waitMs) => {
    expect(load().result(acquire(2, waitMs), LATER).turn).toEqual({ state: "held" });
  });

  it("does not reject another old ticket that cannot wait", () => {
    const owner = createQueue([1, 2], ms)
      .pass(2 * MINUTE)
      .restart();
    expect(owner.result(acquire(2, 0), LATER).turn).toEqual({ state: "held" });
  });
});

it("keeps the queue order if a request reaches the restarted owner before the callers poll", () => {
  const owner = createQueue([1, 2], MINUTE - 200).restart();
  owner.receive({}, MINUTE - 100);
  expect(owner.result(acquire(2, 3_000), MINUTE).turn?.state).toBe("waits");
  expect(owner.result(acquire(1, 3_000), MINUTE + 100).turn?.state).toBe("held");
});

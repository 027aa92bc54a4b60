/** Requests with different limits at one owner: the cases that the simulator's limit worlds reach too rarely. */
import { expect, it } from "vitest";
import { SLOT_WAIT_MAX } from "../../../../../shared/protocol/commands.ts";
import type { LeaseRequest } from "../../../../../shared/protocol/messages.ts";
import { durationMs } from "../../../../../shared/time.ts";
import { A, ago, at, B, MINUTE, TestOwner } from "../../../support/test-owner.ts";

/** An isolate reports this much and asks for one more request. */
const exceed = (cost: number): Partial<LeaseRequest> => ({
  spent: cost,
  credit: cost,
  recent: [ago(0, cost)],
  want: [1],
});

it("announces that a higher limit lifted an automatic ban, even if the owner has just restarted", () => {
  const owner = new TestOwner({ lease: 0.5, blockForMs: MINUTE });
  expect(owner.getReply(exceed(10)).barredMs).toBe(MINUTE);
  const announcement = owner
    .restart()
    .getAnnouncement({ source: B, rule: { ...owner.rule, limit: 1_000 }, want: [1] }, 1_000);
  expect(announcement).toMatchObject({ quota: { limit: 1_000 } });
  expect(announcement?.barredMs).toBeUndefined();
});

it("keeps an automatic ban when a client returns to the changed plan under which it was banned", () => {
  const owner = new TestOwner({ plan: "pro", blockForMs: durationMs(10_000), blockAgainMs: [MINUTE] });
  const change = { id: at(0) * 1_000, until: at(MINUTE), limit: 50 };
  expect(owner.getReply({ ...exceed(50), change }).barredMs).toBe(10_000);
  const free = { ...owner.rule, plan: "free", limit: 5 };
  expect(owner.getReply({ source: B, rule: free, want: [1] }, 1_000).barredMs).toBe(9_000);
  const again = { source: A, seq: 2, spent: 50, credit: 50, want: [1], change };
  expect(owner.restart().getReply(again, 2_000).barredMs).toBe(8_000);
});

it("lifts an automatic ban when a client moves to a plan that a change has raised above the ban's limit", () => {
  const owner = new TestOwner({ plan: "pro", blockForMs: MINUTE });
  expect(owner.getReply(exceed(10)).barredMs).toBe(MINUTE);
  const free = { ...owner.rule, plan: "free", limit: 5 };
  const requestWithChange = (seq: number, limit: number) =>
    owner.getReply(
      { source: B, seq, rule: free, want: [1], change: { id: at(seq) * 1_000, until: at(MINUTE), limit } },
      1_000,
    );
  expect(requestWithChange(1, 8).barredMs).toBe(MINUTE - 1_000);
  owner.getReply({ source: A, seq: 2, spent: 10, credit: 10, want: [1] }, 1_000);
  expect(requestWithChange(2, 20)).toMatchObject({ credit: 1, retryMs: [] });
});

it("does not turn a slot's cost into a debt if a lower limit applies when it is settled", () => {
  const owner = new TestOwner({ algorithm: "sliding-window" });
  const ticket = "0".repeat(16);
  const times = {
    waitedMs: durationMs(0),
    waitMs: durationMs(0),
    remainingMs: durationMs(0),
    holdMs: durationMs(5_000),
  };
  owner.result({ kind: "acquire", ticket, cost: 6, ...times });
  owner.result({ kind: "override", limit: 1, until: at(1_000) });
  owner.result({ kind: "settle", ticket }, 10);
  expect([owner.inspect(2_000).count, owner.inspect(MINUTE + 10).count]).toEqual([6, 0]);
});

it("keeps a queued request waiting after a restart, even if another request brings a higher limit", () => {
  const owner = new TestOwner({ waits: true });
  const acquire = {
    kind: "acquire",
    ticket: "0".repeat(16),
    cost: 1,
    waitedMs: durationMs(0),
    waitMs: durationMs(3_000),
    remainingMs: SLOT_WAIT_MAX,
    holdMs: durationMs(5_000),
  } as const;
  owner.getReply(exceed(10));
  expect(owner.result(acquire, 10).turn?.state).toBe("waits");
  owner.restart().getReply({ source: B, rule: { ...owner.rule, limit: 100 }, want: [1] }, 20);
  expect(owner.result(acquire, 30).turn?.state).toBe("waits");
});

const LATE_COPIES = [
  ["replaced", [1, 2]],
  ["answered", [1]],
] as const;

it.each(LATE_COPIES)(
  "a late copy of a lease request that was %s does not refill a bucket at its higher limit",
  (_, seqs) => {
    const owner = new TestOwner({ algorithm: "token-bucket", burst: 10 });
    const raised = { want: [1], codeLimit: 600 };
    for (const seq of seqs) {
      owner.getReply({ ...raised, seq, spent: seq - 1, credit: seq - 1 });
    }
    const cost = 10 - seqs.length;
    expect(owner.getReply({ source: B, want: [cost], codeLimit: null }).credit).toBe(cost);
    owner.receive({ ...raised, seq: 1 }, 1_000);
    // The empty bucket gains one token in 6 s.
    const next = { source: B, seq: 2, spent: cost, credit: cost, want: [1], codeLimit: null };
    expect(owner.getReply(next, 2_000).retryMs).toEqual([4_000]);
  },
);

it.each(LATE_COPIES)("a late copy of a lease request that was %s lifts no automatic ban", (_, seqs) => {
  const owner = new TestOwner({ blockForMs: MINUTE });
  const raised = { source: B, rule: { ...owner.rule, limit: 1_000 } };
  for (const seq of seqs) {
    owner.getReply({ ...raised, seq });
  }
  expect(owner.getReply(exceed(10)).barredMs).toBe(MINUTE);
  owner.receive({ ...raised, seq: 1 }, 1_000);
  expect(owner.inspect(1_000).blockedUntil).toBe(at(MINUTE));
});

/** Regression tests for the messages between one owner and one isolate. */
import { expect, it } from "vitest";
import { durationMs, epochMs } from "../../../../shared/time.ts";
import { A, B, T0, TestOwner } from "../../support/test-owner.ts";

it("a duplicate of a rejected lease request is granted nothing, even after quota has become free", () => {
  const owner = new TestOwner({ limit: 3 });
  owner.receive({ source: B, want: [3] });
  const ask = { source: A, want: [1], patienceMs: durationMs(100) };
  expect(owner.getReply(ask, 10).retryMs[0]).toBeGreaterThan(0);
  // B returns its unused grant.
  owner.receive({ source: B, seq: 2 }, 20);
  expect(owner.getReply(ask, 30)).toMatchObject({ credit: 0, retryMs: [0] });
});

it("a duplicate lease request that arrives just after an override has expired gets no negative moreMs", () => {
  const owner = new TestOwner({ lease: 0.5 });
  owner.getReply({ source: B, refill: true });
  owner.command({ kind: "override", limit: 1, until: epochMs(T0 + 1_000) }, 100);
  const ask = { source: A, want: [1], refill: true };
  expect(owner.getReply(ask, 500).retryMs).toEqual([0]);
  expect(owner.getReply(ask, 1_050).moreMs ?? 0).toBeGreaterThanOrEqual(0);
});

it("usage that a manual reset cleared is not counted again when a duplicate lease request arrives", () => {
  const owner = new TestOwner({ limit: 2 });
  const ask = { source: A, kept: 2, credit: 2 };
  owner.getReply(ask);
  owner.command({ kind: "reset" }, 10);
  expect(owner.getReply(ask, 20)).toMatchObject({ credit: 2 });
  expect(owner.getReply({ source: B, want: [1, 1] }, 30)).toMatchObject({ credit: 2, retryMs: [] });
});

it("a reset grants a waiting request, although the same isolate still has reserved quota", () => {
  const owner = new TestOwner({ limit: 3 });
  owner.getReply({ source: B, credit: 1 });
  owner.receive({ source: A, kept: 1, credit: 1, want: [2], patienceMs: durationMs(600) }, 10);
  expect(owner.account.waiting).toHaveLength(1);
  owner.command({ kind: "reset" }, 20);
  expect(owner.account.waiting).toEqual([]);
  expect(owner.inspect(20)).toMatchObject({ count: 2 });
});

it("a restarted owner still counts the quota that an isolate has reported as committed", () => {
  const owner = new TestOwner({ limit: 4 });
  const usage = { source: A, spent: 1, recent: [{ agoMs: durationMs(0), cost: 1 }] };
  owner.getReply({ ...usage, credit: 1 });
  owner.getReply({ ...usage, seq: 2, credit: 4 }, 10);
  expect(owner.restart().getReply({ source: B, want: [1] }, 20)).toMatchObject({ credit: 0, retryMs: [0] });
});

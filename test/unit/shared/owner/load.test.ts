/** An owner under high load reports that, and grants larger leases. */
import { describe, expect, it } from "vitest";
import { LEASE_FRACTION } from "../../../../shared/owner/leases/grant.ts";
import { HIGH_LOAD_PER_SECOND, OwnerLoad } from "../../../../shared/owner/load.ts";
import { REVOKE_TIMEOUT } from "../../../../shared/protocol/messages.ts";
import { getMaxLeased } from "../../../../shared/rules/bounds/lease-limits.ts";
import { AUTO_LEASE_FRACTION } from "../../../../shared/rules/policy.ts";
import { durationMs } from "../../../../shared/time.ts";
import { at, B, MINUTE, TestOwner } from "../../support/test-owner.ts";

describe("the load of an owner", () => {
  it("is high above HIGH_LOAD_PER_SECOND lease requests per second", () => {
    const load = new OwnerLoad();
    load.record(HIGH_LOAD_PER_SECOND, at(0));
    expect(load.isHigh(at(0))).toBe(false);
    load.record(1, at(500));
    expect(load.isHigh(at(999))).toBe(true);
    // The previous second's requests decay.
    load.record(HIGH_LOAD_PER_SECOND / 2, at(1_000));
    expect(load.isHigh(at(1_000))).toBe(true);
    expect(load.isHigh(at(1_900))).toBe(false);
    expect(load.isHigh(at(3_000))).toBe(false);
    // If the clock moves backwards, requests count in the latest second.
    load.record(HIGH_LOAD_PER_SECOND + 1, at(0));
    expect(load.isHigh(at(3_000))).toBe(true);
  });
});

/** Sends simultaneous lease requests for another client that shares the owner. */
function addLoad(owner: TestOwner, count: number, ms = 0): void {
  for (let seq = 1; seq <= count; seq += 1) {
    owner.receive({ key: "f".repeat(32), seq }, ms);
  }
}

/** Returns the lease size and the `busy` flag, under normal and under high load. */
function getLeaseSizes(lease: number | undefined) {
  const owner = new TestOwner({ limit: 100_000, ...(lease !== undefined && { lease }) });
  // A client with only one isolate gets larger leases anyway.
  owner.getReply({ source: "other.1" });
  // The isolate returns its whole lease with the next lease request.
  const requestLease = (seq: number) => {
    const { credit, busy } = owner.getReply({ seq, want: [1], refill: true });
    return [credit - 1, busy];
  };
  const normal = requestLease(1);
  addLoad(owner, HIGH_LOAD_PER_SECOND);
  return { normal, busy: requestLease(2) };
}

describe("an owner under high load", () => {
  it("leases half of the leasable quota instead of a third, and sets the busy flag", () => {
    const max = getMaxLeased(100_000, durationMs(MINUTE));
    const usual = Math.ceil(max * LEASE_FRACTION);
    expect(getLeaseSizes(0.05)).toEqual({ normal: [5_000, undefined], busy: [5_000, true] });
    for (const lease of [0.4, AUTO_LEASE_FRACTION]) {
      expect(getLeaseSizes(lease)).toEqual({ normal: [usual, undefined], busy: [max / 2, true] });
    }
  });

  it("is reported as busy by inspections and command results", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    const getBusyFlags = (ms: number) => [
      owner.accounts.inspect(at(ms))[0]?.busy,
      owner.result({ kind: "peek" }, ms).busy,
      owner.result({ kind: "peek", cost: 1 }, ms).busy,
      owner.result({ kind: "block", until: at(60_000) }, ms).busy,
    ];
    expect(getBusyFlags(0)).toEqual([false, false, false, false]);
    addLoad(owner, HIGH_LOAD_PER_SECOND);
    expect(getBusyFlags(0)).toEqual([true, true, true, true]);
    expect(getBusyFlags(5_000)).toEqual([false, false, false, false]);
  });

  it("grants no lease under a rule without leases", () => {
    expect(getLeaseSizes(undefined)).toEqual({ normal: [0, undefined], busy: [0, true] });
  });

  it("leases no more than the rule's fraction to each isolate", () => {
    const owner = new TestOwner({ limit: 20, lease: 0.1 });
    addLoad(owner, HIGH_LOAD_PER_SECOND);
    // The only isolate gets a tenth of the remaining quota.
    expect(owner.getReply({ refill: true })).toMatchObject({ credit: 2, busy: true, remaining: 20 });
    // A second isolate also gets a tenth, because its share of a quarter would exceed the rule's fraction.
    expect(owner.getReply({ source: B, refill: true })).toMatchObject({ credit: 2, busy: true });
  });

  it("also sets the busy flag in a delayed reply", () => {
    const owner = new TestOwner({ limit: 4, lease: 0.5 });
    owner.getReply({ source: B, refill: true });
    const waits = { want: [4], patienceMs: REVOKE_TIMEOUT };
    expect(owner.receive(waits)).toMatchObject({ reply: undefined });
    addLoad(owner, HIGH_LOAD_PER_SECOND + 1, REVOKE_TIMEOUT);
    const { replies } = owner.accounts.servePending(at(REVOKE_TIMEOUT));
    expect(replies).toMatchObject([{ reply: { kind: "granted", credit: 0, busy: true } }]);
  });
});

/** An owner that has much to do: it says so, and where a rule leases it lends more at a time. */
import { describe, expect, it } from "vitest";
import { LEASE_FRACTION } from "../../../shared/owner/grant.ts";
import { HIGH_LOAD_PER_SECOND, OwnerLoad } from "../../../shared/owner/load.ts";
import { REVOKE_TIMEOUT } from "../../../shared/protocol/messages.ts";
import { getMaxLeased } from "../../../shared/rules/lease-limits.ts";
import { AUTO_LEASE_FRACTION } from "../../../shared/rules/policy.ts";
import { durationMs } from "../../../shared/time.ts";
import { at, B, MINUTE, OneOwner } from "./credit-owner.ts";

describe("the load of an owner", () => {
  it("is high when more came within a second than an object takes", () => {
    const load = new OwnerLoad();
    load.record(HIGH_LOAD_PER_SECOND, at(0));
    expect(load.isHigh(at(0))).toBe(false);
    load.record(1, at(500));
    expect(load.isHigh(at(999))).toBe(true);
    // What came in the second before fades out.
    load.record(HIGH_LOAD_PER_SECOND / 2, at(1_000));
    expect(load.isHigh(at(1_000))).toBe(true);
    expect(load.isHigh(at(1_900))).toBe(false);
    expect(load.isHigh(at(3_000))).toBe(false);
    // A clock that is put back counts where it was.
    load.record(HIGH_LOAD_PER_SECOND + 1, at(0));
    expect(load.isHigh(at(3_000))).toBe(true);
  });
});

/** As many Asks come at once as an object takes: for another client, whose owner is the same object. */
function press(owner: OneOwner, asks: number, ms = 0): void {
  for (let seq = 1; seq <= asks; seq += 1) owner.ask({ key: "f".repeat(32), seq }, ms);
}

/** What an owner lends beyond what is wanted, before and after so many Asks came within a second, and what it says. */
function lent(lease: number | undefined) {
  const owner = new OneOwner({ limit: 100_000, ...(lease !== undefined && { lease }) });
  // It returns everything with the next Ask.
  const lends = (seq: number) => {
    const { credit, busy } = owner.answer({ seq, want: [1], refill: true });
    return [credit - 1, busy];
  };
  const quiet = lends(1);
  press(owner, HIGH_LOAD_PER_SECOND);
  return { quiet, busy: lends(2) };
}

describe("a busy owner", () => {
  it("lends half of what may be lent, in place of a third, and says that it is busy", () => {
    const most = getMaxLeased(100_000, durationMs(MINUTE));
    const usual = Math.ceil(most * LEASE_FRACTION);
    expect(lent(0.05)).toEqual({ quiet: [5_000, undefined], busy: [5_000, true] });
    for (const lease of [0.4, AUTO_LEASE_FRACTION])
      expect(lent(lease)).toEqual({ quiet: [usual, undefined], busy: [most / 2, true] });
  });

  it("is shown as such to people, by whichever way they look", () => {
    const owner = new OneOwner();
    owner.answer({ want: [1] });
    const looks = (ms: number) => [
      owner.accounts.inspect(at(ms))[0]?.busy,
      owner.result({ kind: "peek" }, ms).busy,
      owner.result({ kind: "peek", cost: 1 }, ms).busy,
      owner.result({ kind: "block", until: at(60_000) }, ms).busy,
    ];
    expect(looks(0)).toEqual([false, false, false, false]);
    press(owner, HIGH_LOAD_PER_SECOND);
    expect(looks(0)).toEqual([true, true, true, true]);
    expect(looks(5_000)).toEqual([false, false, false, false]);
  });

  it("lends nothing where the rule does not lease", () => {
    expect(lent(undefined)).toEqual({ quiet: [0, undefined], busy: [0, true] });
  });

  it("lends no more than the share that is everybody's", () => {
    const owner = new OneOwner({ limit: 20, lease: 0.1 });
    press(owner, HIGH_LOAD_PER_SECOND);
    // A tenth of what is left: it is the only isolate.
    expect(owner.answer({ refill: true })).toMatchObject({ credit: 2, busy: true, remaining: 20 });
    // Of two each gets a tenth, too, as a quarter would be more.
    expect(owner.answer({ source: B, refill: true })).toMatchObject({ credit: 2, busy: true });
  });

  it("says so, too, in an answer that had to wait", () => {
    const owner = new OneOwner({ limit: 4, lease: 0.5 });
    owner.answer({ source: B, refill: true });
    const waits = { want: [4], patienceMs: REVOKE_TIMEOUT };
    expect(owner.ask(waits)).toMatchObject({ answer: undefined });
    press(owner, HIGH_LOAD_PER_SECOND + 1, REVOKE_TIMEOUT);
    const { replies } = owner.accounts.servePending(at(REVOKE_TIMEOUT));
    expect(replies).toMatchObject([{ reply: { kind: "granted", credit: 0, busy: true } }]);
  });
});

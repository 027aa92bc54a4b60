/** A client that more isolates see than its owner lists one by one. */
import { describe, expect, it } from "vitest";
import { handleLeaseRequest } from "../../../shared/owner/lease-requests.ts";
import { MESSAGE_AGE_MAX, SOURCES_HARD_MAX } from "../../../shared/owner/leases.ts";
import { decodeRow, encodeRow } from "../../../shared/owner/row.ts";
import { SOURCES_MAX } from "../../../shared/rules/rule-schema.ts";
import { durationMs } from "../../../shared/time.ts";
import { isFull } from "../../length.ts";
import { askWith } from "./credit-asks.ts";
import { ago, OneOwner, T0 } from "./credit-owner.ts";

const source = (isolate: number): string => `${isolate.toString(16).padStart(16, "0")}.1`;
const grid = { lengthMs: durationMs(600_000), offsetMs: durationMs(0) };
/** The first isolate spent three, so many others one each. */
function seenBy(isolates: number): OneOwner {
  const owner = new OneOwner({ algorithm: "sliding-window", limit: 1_000_000, grid });
  owner.answer({ source: source(0), spent: 3, credit: 3, recent: [ago(0, 3)] });
  const told = { rule: owner.rule, spent: 1, credit: 1, recent: [ago(0, 1)] };
  // Without a row each time.
  for (let isolate = 1; isolate < isolates; isolate += 1)
    handleLeaseRequest(owner.account, askWith({ source: source(isolate), ...told }), isolate, T0);
  return owner;
}
const newcomer = { source: source(9_999), want: [1] };
const later = MESSAGE_AGE_MAX + 1;

describe("an owner of a client that many isolates see", () => {
  it("does not count one twice that was folded and comes back", () => {
    const owner = seenBy(SOURCES_MAX);
    owner.ask(newcomer, later);
    expect(owner.account.leases.all.size).toBe(1);
    const count = 3 + SOURCES_MAX - 1 + 1;
    expect(owner.shown(later)).toMatchObject({ count });
    const told = { source: source(0), seq: 2, spent: 5, confirmed: 3, credit: 5 };
    for (const one of [owner, owner.restart()]) {
      one.ask({ ...told, recent: [ago(0, 2), ago(later, 3)] }, later);
      expect(one.shown(later)).toMatchObject({ count: count + 2 });
    }
  });

  it("folds nobody whose last Ask could still be repeated, nor who holds credit", () => {
    const owner = seenBy(SOURCES_MAX - 1);
    owner.ask({ source: source(8_888), want: [1] });
    owner.ask(newcomer, MESSAGE_AGE_MAX);
    expect(owner.account.leases.all.size).toBe(SOURCES_MAX + 1);
    owner.ask({ source: source(7_777) }, later);
    expect([...owner.account.leases.all.keys()]).toEqual([8_888, 9_999, 7_777].map(source));
  });

  // To fill it takes seconds.
  const crowded = seenBy(isFull ? SOURCES_HARD_MAX : 1);

  it.runIf(isFull)("fits a storage row of 2 MB when it is full, and comes back from it as it was", () => {
    const { account } = crowded;
    const row = encodeRow(account, T0);
    expect(row.byteLength).toBeLessThan(2_000_000);
    const { slots, leases } = decodeRow(row) ?? {};
    expect(slots).toEqual(account.slots);
    expect(leases).toEqual(account.leases);
  });

  it.runIf(isFull)(
    "is bounded: one isolate too many is turned away and changes nothing, until others may be folded",
    () => {
      const count = 3 + SOURCES_HARD_MAX - 1;
      const told = { ...newcomer, spent: 1, credit: 1, recent: [ago(0, 1)] };
      expect(crowded.ask(told)).toMatchObject({ answer: { kind: "crowded" }, stored: false });
      expect(crowded.shown()).toMatchObject({ count });
      expect(crowded.answer(told, later)).toMatchObject({ credit: 2 });
      expect(crowded.shown(later)).toMatchObject({ count: count + 2 });
    },
  );
});

/** A client with more isolates than its owner keeps records for. Old lease records are folded into the total. */
import { describe, expect, it } from "vitest";
import { handleLeaseRequest } from "../../../../../shared/owner/leases/lease-requests.ts";
import { MESSAGE_AGE_MAX, SOURCES_HARD_MAX } from "../../../../../shared/owner/leases/leases.ts";
import { decodeRow, encodeRow } from "../../../../../shared/owner/row.ts";
import { SOURCES_MAX } from "../../../../../shared/rules/parsing/rule-schema.ts";
import { durationMs } from "../../../../../shared/time.ts";
import { isFull } from "../../../../length.ts";
import { buildLeaseRequest } from "../../../support/lease-request-fixtures.ts";
import { ago, T0, TestOwner } from "../../../support/test-owner.ts";

const source = (isolate: number): string => `${isolate.toString(16).padStart(16, "0")}.1`;
const grid = { lengthMs: durationMs(600_000), offsetMs: durationMs(0) };
/** Returns an owner to which the first isolate has reported 3, and each other isolate 1. */
function createOwnerWith(isolates: number): TestOwner {
  const owner = new TestOwner({ algorithm: "sliding-window", limit: 1_000_000, grid });
  owner.getReply({ source: source(0), spent: 3, credit: 3, recent: [ago(0, 3)] });
  const report = { rule: owner.rule, spent: 1, credit: 1, recent: [ago(0, 1)] };
  // This skips encoding a row for each isolate.
  for (let isolate = 1; isolate < isolates; isolate += 1) {
    handleLeaseRequest(owner.account, buildLeaseRequest({ source: source(isolate), ...report }), isolate, T0);
  }
  return owner;
}
const newcomer = { source: source(9_999), want: [1] };
const later = MESSAGE_AGE_MAX + 1;

describe("the owner of a client at many isolates", () => {
  it("does not count an isolate's usage twice if it reports again after its record was folded", () => {
    const owner = createOwnerWith(SOURCES_MAX);
    owner.receive(newcomer, later);
    expect(owner.account.leases.all.size).toBe(1);
    const count = 3 + SOURCES_MAX - 1 + 1;
    expect(owner.inspect(later)).toMatchObject({ count });
    const report = { source: source(0), seq: 2, spent: 5, confirmed: 3, credit: 5 };
    for (const instance of [owner, owner.restart()]) {
      instance.receive({ ...report, recent: [ago(0, 2), ago(later, 3)] }, later);
      expect(instance.inspect(later)).toMatchObject({ count: count + 2 });
    }
  });

  it("keeps the records of isolates that hold quota, or whose last lease request may still be repeated", () => {
    const owner = createOwnerWith(SOURCES_MAX - 1);
    owner.receive({ source: source(8_888), want: [1] });
    owner.receive(newcomer, MESSAGE_AGE_MAX);
    expect(owner.account.leases.all.size).toBe(SOURCES_MAX + 1);
    owner.receive({ source: source(7_777) }, later);
    expect([...owner.account.leases.all.keys()]).toEqual([8_888, 9_999, 7_777].map(source));
  });

  // Filling the table takes seconds.
  const crowded = createOwnerWith(isFull ? SOURCES_HARD_MAX : 1);

  it.runIf(isFull)("stores a full lease table in a row of less than 2 MB, and restores it unchanged", () => {
    const { account } = crowded;
    const row = encodeRow(account, T0);
    expect(row.byteLength).toBeLessThan(2_000_000);
    const { usage, leases } = decodeRow(row) ?? {};
    expect(usage).toEqual(account.usage);
    expect(leases).toEqual(account.leases);
  });

  it.runIf(isFull)(
    "refuses an isolate beyond SOURCES_HARD_MAX without any change, until older records can be folded",
    () => {
      const count = 3 + SOURCES_HARD_MAX - 1;
      const report = { ...newcomer, spent: 1, credit: 1, recent: [ago(0, 1)] };
      expect(crowded.receive(report)).toMatchObject({ reply: { kind: "crowded" }, stored: false });
      expect(crowded.inspect()).toMatchObject({ count });
      expect(crowded.getReply(report, later)).toMatchObject({ credit: 2 });
      expect(crowded.inspect(later)).toMatchObject({ count: count + 2 });
    },
  );
});

/** Which requests the simulator's own-limit checker counts after a refund. */
import { describe, expect, it } from "vitest";
import { OwnLimit } from "../../../../simulation/simulator/limits/checks/own-limit.ts";
import type { History } from "../../../../simulation/simulator/limits/history.ts";
import { type Entry, Ledger, type Refund } from "../../../../simulation/simulator/limits/ledger.ts";
import type { Request } from "../../../../simulation/simulator/request.ts";

const LIMIT = 20;
const WINDOW_START = 1_000;
const NOW = 3_000;

const createEntry = (from: number, until: number, cost: number): Entry => ({
  isolate: { name: "isolate" } as Entry["isolate"],
  rule: { limit: LIMIT } as Entry["rule"],
  limit: "rule",
  cost,
  charged: cost,
  from,
  until,
  paidBy: "owner",
  generation: 0,
  grantedAt: from,
  knownAt: until,
});

/** Returns the violations that the checker reports when a request with `cost` is allowed after the `earlier` request. */
function findViolations(earlier: Entry, refunds: readonly Refund[], cost: number): readonly string[] {
  const entry = createEntry(NOW - 10, NOW, cost);
  const ledger = new Ledger("client", "key", { hi: 0, lo: 0 });
  ledger.allowed.push(earlier, entry);
  ledger.refunds.push(...refunds);
  const history = {
    now: NOW,
    shape: { algorithm: "sliding-window" },
    network: { propagationMs: 0 },
    oracle: { getLimits: () => [{ limit: LIMIT, capacity: LIMIT }] },
    getEntry: () => entry,
    getLedger: () => ledger,
    getSpan: () => ({ from: entry.from, until: NOW, errorMs: 0 }),
    getDrift: () => 0,
    getWindowStart: () => WINDOW_START,
    hasReceived: () => true,
  } as unknown as History;
  const violations: string[] = [];
  new OwnLimit(history, (_checker, text) => violations.push(text)).onDecision({
    client: "client",
  } as Request);
  return violations;
}

describe("the own-limit checker, after a refund just before the window", () => {
  const leased = { ...createEntry(WINDOW_START + 10, WINDOW_START + 10, 3), grantedAt: WINDOW_START - 500 };
  const createRefund = (cost: number, lost = [leased.isolate]): Refund => ({
    at: WINDOW_START - 10,
    cost,
    lost,
  });
  const overByOne = [expect.stringContaining(`${LIMIT + 1} of ${LIMIT}`)];

  it("counts a request from an older lease, unless the owner had given that lease up as lost", () => {
    expect(findViolations(leased, [createRefund(5, [])], LIMIT - 2)).toEqual(overByOne);
    expect(findViolations(leased, [createRefund(5)], LIMIT)).toEqual([]);
  });

  it("counts the part of that request that exceeds the refund", () => {
    expect(findViolations(leased, [createRefund(2)], LIMIT)).toEqual(overByOne);
  });

  it("subtracts no more than the cost of that request, however many refunds there were", () => {
    expect(findViolations(leased, [createRefund(5), createRefund(5)], LIMIT + 1)).toEqual(overByOne);
  });

  it("counts a request from a lease that was granted after the refund", () => {
    const later = { ...leased, grantedAt: WINDOW_START - 5 };
    expect(findViolations(later, [createRefund(5)], LIMIT - 2)).toEqual(overByOne);
  });
});

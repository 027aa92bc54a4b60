/** Compares the estimated bill with figures that are calculated from the price list. */
import { describe, expect, test } from "vitest";
import { estimateBill, PRICES } from "../../../../cli/cost/prices.ts";

const NO_USAGE = { requests: 0, objectRequests: 0, rowsWritten: 0, rowsRead: 0, objectSeconds: 0 };

describe("estimateBill", () => {
  test.each([
    ["a million Durable Object requests", { objectRequests: 1_000_000 }, "objectRequests", 0.15],
    // 432 million messages / 20 = 21.6 million, and 10,000 sockets opened: × $0.15.
    ["WebSocket messages", { objectRequests: 10_000, socketMessages: 432_000_000 }, "objectRequests", 3.2415],
    // 1,000,000 s × 0.128 GB = 128,000 GB-s × $12.50 / million.
    ["a million seconds of Durable Object duration", { objectSeconds: 1_000_000 }, "objectDuration", 1.6],
    ["three million rows written", { rowsWritten: 3_000_000 }, "rowsWritten", 3],
    ["a billion rows read", { rowsRead: 1_000_000_000 }, "rowsRead", 1],
  ] as const)("prices %s", (_, usage, part, dollars) => {
    const bill = estimateBill({ ...NO_USAGE, ...usage });
    expect(bill[part]).toBeCloseTo(dollars, 9);
    expect(bill.total).toBeCloseTo(dollars, 9);
  });

  test("sums the limiter's costs, and lists the Worker's own requests separately", () => {
    const bill = estimateBill({
      requests: 2_000_000,
      objectRequests: 400_000,
      rowsWritten: 100_000,
      rowsRead: 1_000_000,
      objectSeconds: 10_000,
      socketMessages: 2_000_000,
    });
    // 0.5 million × 0.15; 1,280 GB-s × 12.50/million; 0.1 million × 1; 1 million × 0.001.
    expect(bill.objectRequests).toBeCloseTo(0.075, 9);
    expect(bill.objectDuration).toBeCloseTo(0.016, 9);
    expect(bill.total).toBeCloseTo(0.075 + 0.016 + 0.1 + 0.001, 9);
    expect(bill.perMillion).toBeCloseTo(0.096, 9);
    expect(bill.workerRequests).toBeCloseTo(0.6, 9);
  });

  test("returns 0 for no usage", () => {
    expect(new Set(Object.values(estimateBill(NO_USAGE)))).toEqual(new Set([0]));
  });

  test("uses the given price list", () => {
    const bill = estimateBill({ ...NO_USAGE, rowsWritten: 1_000_000 }, { ...PRICES, rowsWritten: 7 });
    expect(bill.total).toBeCloseTo(7, 9);
  });
});

/** Checks the bill benchmark's meter against costs that can be calculated manually, and runs the real bundle on it. */
import { describe, expect, test } from "vitest";
import { createOnecount, PLAIN, PLAIN_WITH_CLEANUP } from "../../../../simulation/bill/limiters.ts";
import { measureBill, measureLoss, type Workload } from "../../../../simulation/bill/measure.ts";
import { HOUR, MINUTE, SECOND, steady } from "../../../../simulation/bill/traffic.ts";
import { buildBundle } from "../../../../simulation/virtual-platform/bundle.ts";

const onecount = createOnecount(await buildBundle());

/** One client sends seven requests, 20 s apart. Its object hibernates between them. */
const SEVEN_ATTEMPTS: Workload = {
  api: "limit",
  rule: { limit: 5, window: "15m" },
  isolates: 1,
  traffic: () =>
    Array.from({ length: 7 }, (_, index) => ({ at: index * 20 * SECOND, client: 0, isolate: 0 })),
  cleanupMs: 3 * HOUR,
};

describe("the plain object", () => {
  test("costs one call for each request, and one row for each allowed request", async () => {
    const { total, allowed, waited, usdPerMillion } = await measureBill(PLAIN, SEVEN_ATTEMPTS);
    expect({ allowed, waited }).toEqual({ allowed: 5, waited: 7 });
    expect(total).toMatchObject({ calls: 7, rowsWritten: 5, rowsRead: 7, alarmsSet: 0, alarmsFired: 0 });
    // Seven starts of 5 ms, five writes of 10 ms, and two rejections of 1 ms.
    expect(total.awakeMs).toBeCloseTo(87, 1);
    expect(usdPerMillion).toBeCloseTo((7 * 0.15 + 5 + 7 * 0.001 + 87 * 0.0016) / 7, 4);
  });

  test("pays for an alarm and a deletion if it cleans up", async () => {
    const { total } = await measureBill(PLAIN_WITH_CLEANUP, SEVEN_ATTEMPTS);
    expect(total).toMatchObject({ calls: 7, rowsWritten: 7, alarmsSet: 1, alarmsFired: 1 });
  });

  test("is not billed for the warm-up", async () => {
    const { requests, total } = await measureBill(PLAIN, { ...SEVEN_ATTEMPTS, warmUpMs: 50 * SECOND });
    expect([requests, total.calls, total.rowsWritten]).toEqual([4, 4, 2]);
  });
});

describe("the real bundle", () => {
  test("enforces its limit, and gives the same bill in every run", async () => {
    const bill = await measureBill(onecount, SEVEN_ATTEMPTS);
    expect(bill).toMatchObject({ requests: 7, allowed: 5 });
    expect(bill.warnings).toEqual({});
    expect(bill.byRole.owner.rowsWritten).toBeGreaterThan(0);
    expect(await measureBill(onecount, SEVEN_ATTEMPTS)).toEqual(bill);
  });

  test("loses at most 32 units per isolate of a slow customer's quota when all isolates are evicted", async () => {
    const losses = await measureLoss(onecount, {
      api: "limit",
      rule: { limit: 5e6, window: "month" },
      isolates: 2,
      traffic: steady({ clients: 2, everyMs: 2 * SECOND, lengthMs: 3 * MINUTE }),
    });
    expect(losses).toHaveLength(2);
    expect(Math.min(...losses)).toBeGreaterThanOrEqual(0);
    expect(Math.max(...losses)).toBeLessThanOrEqual(64);
  });
});

/** The readable keys of clients are dropped together with their clients. */
import { describe, expect, it } from "vitest";
import { LABELS_SWEEP_MIN, Labels } from "../../../../plugins/metrics/labels.ts";

describe("labels", () => {
  it("are dropped for evicted clients, and kept for current ones", () => {
    let now = 0;
    const labels = new Labels<number>((slot) => slot < now - 500);
    let max = 0;
    for (now = 0; now < 50_000; now += 1) {
      labels.set(now, `ip=${now}`);
      max = Math.max(max, labels.size);
    }
    expect(max).toBeLessThanOrEqual(LABELS_SWEEP_MIN);
    expect([labels.get(49_999), labels.get(49_500), labels.get(10)]).toEqual([
      "ip=49999",
      "ip=49500",
      undefined,
    ]);
  });

  it("are all kept while their clients exist, without a full scan for each new label", () => {
    let checks = 0;
    const labels = new Labels(() => {
      checks += 1;
      return false;
    });
    for (let slot = 0; slot < 100_000; slot += 1) {
      labels.set(slot, String(slot));
    }
    expect(labels.size).toBe(100_000);
    expect(checks).toBeLessThan(200_000);
  });
});

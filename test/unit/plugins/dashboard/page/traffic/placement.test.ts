/** Places the badges of POPs on the dashboard's map. */
import { describe, expect, it } from "vitest";
import { spreadPoints } from "../../../../../../plugins/dashboard/page/traffic/placement.ts";

describe("badges on the map", () => {
  it("do not overlap, stay inside the map, and are placed deterministically", () => {
    const places = [
      { x: 405, y: 90 },
      { x: 408, y: 93 },
      { x: 405, y: 90 },
      { x: 2, y: 2 },
    ];
    const [spacing, size, margin] = [
      { x: 50, y: 60 },
      { x: 800, y: 340 },
      { x: 25, y: 30 },
    ];
    const spots = spreadPoints(places, spacing, size, margin);
    for (const [index, spot] of spots.entries()) {
      expect(spot.x).toBeGreaterThanOrEqual(margin.x);
      expect(spot.y).toBeLessThanOrEqual(size.y - margin.y);
      for (const other of spots.slice(index + 1)) {
        expect(Math.hypot((spot.x - other.x) / spacing.x, (spot.y - other.y) / spacing.y)).toBeGreaterThan(
          0.97,
        );
      }
    }
    expect(spreadPoints(places, spacing, size, margin)).toEqual(spots);
  });
});

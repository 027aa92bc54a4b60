/** Setting an alarm is billed like writing a row, so an owner does not move it for a small gain. */
import { expect, test } from "vitest";
import { createOnecount } from "../../../../simulation/bill/limiters.ts";
import { measureBill } from "../../../../simulation/bill/measure.ts";
import { HOUR } from "../../../../simulation/bill/traffic.ts";
import { buildBundle } from "../../../../simulation/virtual-platform/bundle.ts";

const onecount = createOnecount(await buildBundle());

test.each([401, 204])(
  "a login with status %i sets one alarm, which fires within four windows",
  async (status) => {
    const { byRole } = await measureBill(onecount, {
      api: "middleware",
      rule: { limit: 5, window: "15m", count: { status: [401] } },
      isolates: 1,
      traffic: () => [{ at: 0, client: 0, isolate: 0, status }],
      cleanupMs: HOUR,
    });
    expect(byRole.owner).toMatchObject({ alarmsSet: 1, alarmsFired: 1 });
  },
);

/** An isolate returns its leases when its hub connection ends, unless a request has opened the next one by then. */
import { expect, test } from "vitest";
import { createOnecount } from "../../../../simulation/bill/limiters.ts";
import { measureBill } from "../../../../simulation/bill/measure.ts";
import { MINUTE, SECOND, steady } from "../../../../simulation/bill/traffic.ts";
import { buildBundle } from "../../../../simulation/virtual-platform/bundle.ts";

test("a request every few seconds keeps a lease that was granted during a hub connection, so most requests need no call", async () => {
  const { byRole, requests } = await measureBill(createOnecount(await buildBundle()), {
    api: "middleware",
    rule: { limit: 1e7, window: "month" },
    isolates: 3,
    warmUpMs: 8 * MINUTE,
    traffic: steady({ clients: 4, everyMs: 6 * SECOND, lengthMs: 16 * MINUTE }),
  });
  expect(byRole.owner.calls / requests).toBeLessThan(0.4);
});

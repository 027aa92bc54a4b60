import { expect, it } from "vitest";
import { epochMs } from "../../../../shared/time.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld } from "../../support/manual-world.ts";

it.each([
  ["the same instance", false],
  ["a restarted owner", true],
])("a lease from a higher limit is not spent after %s has repeated it under a lower one", (_, restarts) => {
  const rules = readRules([
    { name: "api", limit: 12, window: "60s", algorithm: "sliding-window", threshold: 1 },
  ]);
  // The isolate receives no announcements, so it learns of each limit from replies alone.
  const world = new ManualWorld({ rules, announces: false });
  for (let sent = 0; sent < 12; sent += 1) {
    world.requestAndDeliver(0);
  }
  world.command({ kind: "override", limit: 4_000, until: epochMs(world.now + 600_000) });
  const waiting = world.request(0);
  const message = world.takeMessage("lease-request");
  world.deliver(message);
  const { reply: lost } = world.takeMessage("reply");
  expect(lost).toMatchObject({ credit: expect.toSatisfy((credit) => credit > 13) });

  world.command({ kind: "override", limit: null });
  if (restarts) {
    world.kill();
  }
  world.deliver(message);
  world.deliver(world.takeMessage("reply"));
  expect(isAdmitted(waiting)).toBe(true);
  expect(isAdmitted(world.requestAndDeliver(0))).toBe(false);
});

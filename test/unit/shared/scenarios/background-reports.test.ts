/** Lease requests that an isolate must send although none of its requests is waiting, because the owner's state is out of date. */
import { expect, it } from "vitest";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld } from "../../support/manual-world.ts";

const RULE = { window: "60s", threshold: 1, grace: 0 };

it.each([
  ["its first request", [0], 99],
  ["a later request", [1, 0], 98],
])(
  "an isolate releases its queue position if the owner tells it to retry %s, which has timed out",
  (_, earlier, cost) => {
    const rules = readRules([{ ...RULE, limit: 100, deadline: "200ms", on_failure: "closed" }]);
    const world = new ManualWorld({ nodes: 2, rules, announces: false });
    for (const node of earlier) {
      world.requestAndDeliver(node);
    }
    // This request needs the lease of isolate 0, which never receives the revocation.
    const request = world.request(1, { cost });
    world.deliverInFlight();
    world.tick(200);
    expect(isAdmitted(request)).toBe(false);
    const lateReply = world.takeMessage("reply");
    expect(lateReply.reply).toMatchObject({ retryMs: [0] });
    expect(world.account().waiting).toHaveLength(1);

    world.deliver(lateReply);
    world.deliverAll();
    expect(world.account().waiting).toEqual([]);
  },
);

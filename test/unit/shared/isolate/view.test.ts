/** The numbers of waiting requests and lease requests that an isolate reports. */
import { describe, expect, it } from "vitest";
import { getBacklog } from "../../../../shared/isolate/view.ts";
import { ManualWorld, ruleWith } from "../../support/manual-world.ts";

describe("the backlog", () => {
  /** Sends three requests per client. Two are in a lease request in flight, and one is queued. */
  const createBusyWorld = (count: number): ManualWorld => {
    const world = new ManualWorld({ rules: [ruleWith({ threshold: 1 })] });
    for (let client = 0; client < count; client += 1) {
      for (let n = 0; n < 3; n += 1) {
        world.request(0, { client: `c${client}`, cost: 1 });
      }
    }
    return world;
  };

  it("counts the waiting requests and the lease requests in flight, over all clients", () => {
    const world = createBusyWorld(2);
    expect(getBacklog(world.node(0).clients, world.now)).toEqual({ waiting: 6, out: 2 });
  });

  it("excludes decided requests and abandoned lease requests", () => {
    const world = createBusyWorld(1);
    world.tick(199);
    expect(getBacklog(world.node(0).clients, world.now)).toEqual({ waiting: 3, out: 1 });
    world.tick(1);
    expect(getBacklog(world.node(0).clients, world.now)).toEqual({ waiting: 0, out: 0 });
  });
});

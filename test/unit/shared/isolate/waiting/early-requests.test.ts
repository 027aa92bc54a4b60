/** A request under several rules asks all of their owners at once. */
import { describe, expect, it } from "vitest";
import { LEASE_AFTER } from "../../../../../shared/isolate/leases/pace.ts";
import { EARLY_HOLD_MAX, expireEarlyGrants } from "../../../../../shared/isolate/waiting/early-requests.ts";
import { epochMs } from "../../../../../shared/time.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld, type Message } from "../../../support/manual-world.ts";

const createWorld = (first: object, second: object) =>
  new ManualWorld({
    nodes: 2,
    clients: { leaseAfter: LEASE_AFTER },
    rules: readRules([
      { name: "first", limit: 5, window: "15m", threshold: 1, deadline: "2s", ...first },
      { name: "second", limit: 5, window: "1h", threshold: 1, deadline: "2s", ...second },
    ]),
  });

const getCounts = (world: ManualWorld) => world.rules.map((rule) => world.count(rule));
const getCalls = (world: ManualWorld) =>
  world.nodes.flatMap(({ known }) => [...known]).reduce((sum, { sender }) => sum + sender.seq, 0);
const isFor = (name: string, node: number) => (message: Message) =>
  message.kind === "lease-request" && message.leaseRequest.rule.name === name && message.node.index === node;

function deliverNext(world: ManualWorld, matches: (message: Message) => boolean): void {
  const [message] = world.network.splice(world.network.findIndex(matches), 1);
  world.deliver(message as Message);
}

describe("a request under two exact rules", () => {
  it("waits for one round trip, and reports neither grant", () => {
    const world = createWorld({}, {});
    const request = world.request(0);
    for (const _ of ["lease requests", "replies"]) {
      world.deliverInFlight();
    }
    expect(isAdmitted(request)).toBe(true);
    world.pass(120_000);
    expect([getCounts(world), getCalls(world)]).toEqual([[1, 1], 2]);
  });

  it.each([
    ["first", { limit: 1 }, {}],
    ["second", {}, { limit: 1 }],
  ])("is charged to neither rule if the %s one rejects it", (_, first, second) => {
    const world = createWorld(first, second);
    world.requestAndDeliver(0);
    const request = world.requestAndDeliver(1);
    world.pass(120_000);
    expect([isAdmitted(request), getCounts(world)]).toEqual([false, [1, 1]]);
  });

  it("does not make another request fail with a grant that it then returns", () => {
    const world = createWorld({ limit: 1 }, { limit: 1 });
    world.requestAndDeliver(0, { rules: [0] });
    world.pass(1_000);
    const rejected = world.request(1);
    deliverNext(world, isFor("second", 1));
    const other = world.request(0, { rules: [1] });
    deliverNext(world, isFor("second", 0));
    world.pass(1_000);
    expect([rejected, other].map(isAdmitted)).toEqual([false, true]);
  });

  it("is decided when it and another request each hold the last unit that the other needs", () => {
    const world = createWorld({ limit: 1 }, { limit: 1 });
    const requests = [world.request(0), world.request(1)];
    deliverNext(world, isFor("first", 0));
    deliverNext(world, isFor("second", 1));
    world.pass(4 * EARLY_HOLD_MAX);
    expect([requests.map(isAdmitted).toSorted(), getCounts(world)]).toEqual([
      [false, true],
      [1, 1],
    ]);
  });

  it("gives up an early grant when the clock is set back, which would extend the grant", () => {
    const world = createWorld({}, {});
    const request = world.request(0);
    deliverNext(world, isFor("second", 0));
    deliverNext(world, ({ kind }) => kind === "reply");
    const setBack = epochMs(world.now - 1_000);
    const getReserved = () =>
      [...world.node(0).known].reduce((sum, { lease }) => sum + lease.balance.getReserved(setBack), 0);
    expect(getReserved()).toBe(1);
    expireEarlyGrants(request.pending?.parts ?? [], setBack);
    expect(getReserved()).toBe(0);
  });

  it("is not banned under the second rule if the first one rejects it", () => {
    const world = createWorld({ limit: 1 }, { limit: 1, block_for: "1h" });
    world.requestAndDeliver(0);
    world.pass(1_000);
    expect(isAdmitted(world.requestAndDeliver(1))).toBe(false);
    expect(world.account(world.owner(world.rules[1])).autoBan).toBeUndefined();
  });

  it("asks only the first owner while that is known to reject the client", () => {
    const world = createWorld({ limit: 1 }, {});
    world.requestAndDeliver(0);
    world.pass(1_000);
    world.requestAndDeliver(0);
    world.pass(60_000);
    world.request(0);
    expect(
      world.network.map((message) => message.kind === "lease-request" && message.leaseRequest.rule.name),
    ).toEqual(["first"]);
  });
});

it("an exact rule before a rule with a local allowance costs one call", () => {
  const world = createWorld({}, { limit: 1_000, window: "1m", threshold: 50 });
  expect(isAdmitted(world.requestAndDeliver(0))).toBe(true);
  world.pass(120_000);
  expect(getCalls(world)).toBe(1);
});

it("a request that is rejected before its early request is sent holds no quota", () => {
  const world = createWorld({ limit: 1 }, { limit: 1_000 });
  world.requestAndDeliver(1, { rules: [0] });
  world.pass(1_000);
  // These requests take a lease, and the next lease request of the second rule has to wait for that reply.
  for (let sent = 0; sent < 3; sent += 1) {
    world.requestAndDeliver(0, { rules: [1] });
  }
  world.request(0, { rules: [1] });
  world.tick(50);
  const rejected = world.request(0);
  deliverNext(world, isFor("first", 0));
  deliverNext(world, ({ kind }) => kind === "reply");
  world.deliverAll();
  const reserved = [...world.node(0).known].map(({ lease }) => lease.balance.getReserved(world.now));
  expect([isAdmitted(rejected), reserved]).toEqual([false, [0, 0]]);
});

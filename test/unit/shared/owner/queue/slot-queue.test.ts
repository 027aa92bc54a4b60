/** An owner's slot queue in virtual time, with callers at several POPs, owner restarts and lost messages. */
import { describe, expect, it } from "vitest";
import { Accounts } from "../../../../../shared/owner/accounts.ts";
import { QUEUE_SLOTS_MAX } from "../../../../../shared/owner/queue/slot-queue.ts";
import { SLOT_WAIT_MAX } from "../../../../../shared/protocol/commands.ts";
import { buildPolicy } from "../../../../../shared/rules/policy.ts";
import { getWindowAlignment } from "../../../../../shared/rules/window-alignment.ts";
import { durationMs, epochMs, NEVER } from "../../../../../shared/time.ts";
import { formatTicket, ManualOwner } from "../../../../../simulation/simulator/manual-owner.ts";
import { runQueueSlots } from "../../../../../simulation/simulator/queue-slots.ts";
import { seededRandom } from "../../../../../simulation/tools/random.ts";
import { cases } from "../../../../length.ts";
import { buildLeaseRequest, createCall, NOW, POLICY } from "../../../support/lease-request-fixtures.ts";
import { createRules, isAdmitted, ManualWorld, ruleWith } from "../../../support/manual-world.ts";
import { at, TestOwner } from "../../../support/test-owner.ts";

const HOLD = durationMs(30_000);

/** Creates the owner of a client under a rule with these fields. */
function createDesk(fields: Parameters<typeof ruleWith>[0]): ManualOwner {
  const rule = ruleWith({ algorithm: "sliding-window", threshold: 1, ...fields });
  return new ManualOwner(buildPolicy(rule, getWindowAlignment(rule, 0, NEVER)), HOLD);
}

/** Returns the command that requests a slot. */
const acquire = (ticket: number, cost = 1, waitMs = 3_000) => ({
  kind: "acquire" as const,
  ticket: formatTicket(ticket),
  cost,
  holdMs: HOLD,
  waitMs: durationMs(waitMs),
  remainingMs: SLOT_WAIT_MAX,
  waitedMs: durationMs(0),
});

describe("a slot", () => {
  it("is held until it is settled, and then counts for one window", () => {
    const desk = createDesk({ limit: 2, window: durationMs(10_000) });
    expect([desk.acquire(1), desk.acquire(2)]).toEqual([{ state: "held" }, { state: "held" }]);
    expect(desk.acquire(3, { waitMs: 0 })?.state).toBe("none");
    desk.advance(15_000);
    expect(desk.acquire(3, { waitMs: 0 })?.state).toBe("none");
    expect(desk.settle(1)).toEqual({ state: "settled" });
    expect(desk.acquire(4)).toEqual({ state: "waits", retryAt: epochMs(desk.now + 10_000) });
    desk.advance(9_999);
    expect(desk.grantedTickets).not.toContain(formatTicket(4));
  });

  it.each([
    [0, 0],
    [3, 3],
    [12, 12],
  ])(
    "that is settled with a cost of %i is charged once, even if the settlement is repeated",
    (cost, expected) => {
      const desk = createDesk({ limit: 10, window: durationMs(10_000) });
      desk.acquire(1, { cost: 5 });
      expect(desk.count).toBe(5);
      expect(desk.settle(1, cost)).toEqual({ state: "settled" });
      expect(desk.settle(1, cost)).toEqual({ state: "none" });
      expect(desk.count).toBe(expected);
      // The cost beyond the limit carries over as a debt.
      desk.advance(10_000);
      expect(desk.count).toBe(Math.max(0, expected - 10));
    },
  );

  it("that is never settled is charged when its hold time ends", () => {
    const desk = createDesk({ limit: 2, window: durationMs(10_000) });
    desk.acquire(1);
    desk.acquire(2);
    desk.advance(HOLD);
    expect(desk.acquire(3, { waitMs: 0 })).toEqual({
      state: "none",
      retryAt: epochMs(desk.now + 10_000),
    });
    desk.advance(10_000);
    expect(desk.acquire(3)).toEqual({ state: "held" });
  });

  it("that is never settled stops counting one window after its hold time, also in a peek", () => {
    const desk = createDesk({ limit: 1, window: durationMs(10_000) });
    desk.acquire(1);
    desk.advance(HOLD + 10_000);
    expect(desk.execute({ kind: "peek", cost: 1 })).toMatchObject({ count: 0, remaining: 1, retryAt: null });
  });

  it("that is granted to a caller that has left passes to the next caller", () => {
    const desk = createDesk({ limit: 1, window: durationMs(10_000) });
    desk.acquire(1);
    desk.acquire(2, { waitMs: 1_000 });
    desk.acquire(3, { waitMs: 9_000 });
    desk.settle(1, 0);
    expect(desk.grantedTickets).toEqual([formatTicket(1), formatTicket(2)]);
    desk.advance(3_000);
    expect(desk.grantedTickets).toEqual([1, 2, 3].map(formatTicket));
  });

  it("that expired before its caller collected it is granted to that caller again, before later callers", () => {
    const desk = createDesk({ limit: 1, window: durationMs(10_000) });
    desk.acquire(1);
    for (const ticket of [2, 3, 4]) {
      desk.advance(10);
      desk.acquire(ticket, { waitMs: 3_000 + 1_000 * ticket });
    }
    desk.settle(1, 0);
    expect(desk.grantedTickets).toEqual([1, 2].map(formatTicket));
    desk.advance(6_500);
    expect(desk.grantedTickets.at(-1)).toBe(formatTicket(3));
    expect(desk.acquire(2, { waitMs: 0, waitedMs: 6_520 })).toMatchObject({ state: "waits" });
    desk.settle(3, 0);
    expect(desk.grantedTickets.at(-1)).toBe(formatTicket(2));
  });
});

describe("a caller that stops polling", () => {
  /** Ticket 1 holds the only slot, and tickets 2 and 3 wait. Ticket 2 stops polling after a second. */
  const deskWithout2 = (): ManualOwner => {
    const desk = createDesk({ limit: 1, window: durationMs(10_000) });
    desk.acquire(1);
    desk.acquire(2, { waitMs: 1_000 });
    desk.advance(100);
    desk.acquire(3, { waitMs: 29_000 });
    desk.advance(20_000);
    return desk;
  };

  it("keeps its position if it returns with its ticket within a minute", () => {
    const desk = deskWithout2();
    desk.acquire(2, { waitMs: 0 });
    desk.settle(1, 0);
    expect(desk.grantedTickets).toEqual([1, 2].map(formatTicket));
  });

  it("does not delay the callers that are still polling", () => {
    const desk = deskWithout2();
    desk.settle(1, 0);
    expect(desk.grantedTickets).toEqual([1, 3].map(formatTicket));
  });

  it("delays smaller costs behind it for only 2 s", () => {
    const desk = createDesk({ limit: 10 });
    desk.acquire(1, { cost: 5 });
    desk.acquire(2, { cost: 9, waitMs: 1_000 });
    desk.acquire(3, { cost: 5, waitMs: 29_000 });
    desk.advance(2_000);
    expect(desk.grantedTickets).toEqual([1, 3].map(formatTicket));
  });
});

describe("a queued caller that competes with ordinary requests", () => {
  const WINDOW = durationMs(10_000);
  const createWorld = (): ManualWorld =>
    new ManualWorld({
      rules: createRules({ threshold: 1, algorithm: "sliding-window", limit: 10, window: WINDOW }),
    });
  /** Sends one request per second, which uses the whole limit. Returns how many were allowed. */
  const use = (world: ManualWorld, seconds: number): number => {
    const requests = Array.from({ length: seconds }, () => {
      const request = world.request(0);
      world.pass(1_000);
      return request;
    });
    return requests.filter(isAdmitted).length;
  };

  it("gets half of the limit within 6 s, although an ordinary request wants every freed unit", () => {
    const world = createWorld();
    use(world, 10);
    world.command(acquire(1, 5, 20_000));
    use(world, 6);
    expect(world.account().leases.queue.reservedCost).toBe(5);
  });

  it("takes no quota from them after it has left", () => {
    const world = createWorld();
    use(world, 10);
    world.command(acquire(1, 5, 1_000));
    world.pass(2_000);
    expect(use(world, 10)).toBe(10);
  });
});

it("a slot that its caller has collected stays held after an owner restart", () => {
  const desk = createDesk({ limit: 1 });
  desk.acquire(1);
  desk.acquire(2);
  desk.settle(1, 0);
  expect(desk.acquire(2)).toEqual({ state: "held" });
  desk.restart();
  desk.count;
  desk.advance(5_000);
  expect(desk.acquire(3, { waitMs: 0 })?.state).toBe("none");
});

it("a released slot stays free after an owner restart", () => {
  const desk = createDesk({ limit: 1 });
  desk.acquire(1);
  desk.settle(1, 0);
  desk.restart();
  expect(desk.acquire(2, { waitMs: 0 })).toEqual({ state: "held" });
});

describe("the stored queue", () => {
  it("refuses a caller beyond QUEUE_SLOTS_MAX, and loses no held slot", () => {
    const owner = new TestOwner({ limit: 1 });
    owner.command(acquire(0));
    const { queue } = owner.account.leases;
    for (let ticket = 1; ticket < QUEUE_SLOTS_MAX; ticket += 1) {
      queue.enqueue({ ...acquire(ticket), requestedAt: at(0) }, durationMs(3_000), at(0));
    }
    expect(owner.result(acquire(QUEUE_SLOTS_MAX)).turn?.state).toBe("none");
    owner.command(acquire(1));
    expect(owner.restart().inspect().count).toBe(1);
  });

  it("keeps the row for as long as a slot is held, even over many short windows", () => {
    const grid = { lengthMs: durationMs(1_000), offsetMs: durationMs(0) };
    const owner = new TestOwner({ limit: 1, grid });
    owner.command(acquire(1));
    expect(owner.accounts.sweep([["it", owner.row]], at(HOLD - 1)).expired).toEqual([]);
  });
});

describe("an operator's command", () => {
  it.each(["reset", "unblock"] as const)("%s frees all held slots, and grants the next one", (kind) => {
    const desk = createDesk({ limit: 2, window: durationMs(10_000) });
    desk.acquire(1, { cost: 2 });
    desk.acquire(2);
    desk.execute({ kind });
    expect(desk.grantedTickets).toContain(formatTicket(2));
    expect(desk.settle(1)).toEqual({ state: "none" });
    expect(desk.count).toBe(1);
  });
});

it("a caller without waiting time still waits for revoked leases, and then gets its slot", () => {
  const accounts = new Accounts();
  const rule = { ...POLICY, limit: 20 };
  const effects = accounts.handleLeaseRequests(
    [{ request: buildLeaseRequest({ rule, want: [1], refill: true }), call: 1 }],
    NOW,
  );
  expect(effects).toMatchObject({
    replies: [{ reply: { credit: expect.toSatisfy((credit) => credit > 1) } }],
  });
  const action = { kind: "acquire", ticket: formatTicket(1), cost: 19, holdMs: HOLD } as const;
  const none = durationMs(0);
  const { reply, announcements } = accounts.executeCommand(
    {
      rule,
      key: buildLeaseRequest().key,
      action: { ...action, waitMs: none, waitedMs: none, remainingMs: none },
      call: createCall(),
    },
    NOW,
  );
  expect([reply, announcements]).toMatchObject([
    { result: { turn: { state: "waits" } } },
    [{ recall: [buildLeaseRequest().source] }],
  ]);
  const report = buildLeaseRequest({
    rule,
    seq: 2,
    epochSeen: 1,
    spent: 1,
    credit: 1,
    recent: [{ agoMs: none, cost: 1 }],
  });
  expect(accounts.handleLeaseRequests([{ request: report, call: 2 }], NOW)).toMatchObject({
    grantedTickets: [formatTicket(1)],
  });
});

it("the retry time under a concurrency limit is one second, because a slot may be freed at any moment", () => {
  const desk = createDesk({ limit: 1, window: durationMs(3_600_000), atOnce: true });
  desk.acquire(1);
  expect(desk.acquire(2, { waitMs: 0 })).toEqual({ state: "none", retryAt: epochMs(desk.now + 1_000) });
});

it("a huge settled cost is carried as a debt for at most 100 windows", () => {
  const desk = createDesk({ limit: 1, window: durationMs(1_000) });
  desk.acquire(1);
  desk.settle(1, 1_000_000);
  desk.advance(101_000);
  expect(desk.acquire(2)?.state).toBe("held");
});

it("slots are granted in the order of their requests, including large costs, and before callers that cannot wait", () => {
  const desk = createDesk({ limit: 10, window: durationMs(10_000) });
  desk.acquire(1, { cost: 8 });
  desk.acquire(2, { cost: 9 });
  desk.acquire(3);
  expect(desk.acquire(4, { waitMs: 0 })?.state).toBe("none");
  // This ticket was requested before the second one, but reaches the owner later.
  desk.advance(100);
  desk.acquire(5, { waitedMs: 150 });
  desk.settle(1, 0);
  expect(desk.grantedTickets).toEqual([1, 5, 2].map(formatTicket));
  desk.settle(2, 0);
  expect(desk.grantedTickets.at(-1)).toBe(formatTicket(3));
});

it("slots keep their order after an owner restart, whichever caller polls first", () => {
  const desk = createDesk({ limit: 1, window: durationMs(10_000) });
  for (const ticket of [1, 2, 3, 4]) {
    desk.acquire(ticket);
  }
  desk.restart();
  desk.settle(1, 0);
  for (const ticket of [4, 3]) {
    expect(desk.acquire(ticket, { waitedMs: 50 })?.state).toBe("waits");
  }
  expect(desk.acquire(2, { waitedMs: 50 })).toEqual({ state: "held" });
  desk.settle(2, 0);
  desk.settle(3, 0);
  expect(desk.grantedTickets.slice(-2)).toEqual([3, 4].map(formatTicket));
});

it("an upstream API never receives more than the limit and every call completes, despite faults", () => {
  for (let seed = 1; seed <= cases(60); seed += 1) {
    const { most: max, limit, order, calls } = runQueueSlots(seededRandom(seed), true);
    expect(
      order.toSorted((a, b) => a - b),
      `seed ${seed}`,
    ).toEqual(Array.from({ length: calls }, (_, at) => at + 1));
    expect(max, `seed ${seed}`).toBeLessThanOrEqual(limit);
  }
});

it("without faults, callers proceed in order apart from latency, and no slot stays unused for long", () => {
  const { order, calls, limit, tookMs } = runQueueSlots(seededRandom(1), false);
  // A caller that asks 3 ms after another may reach the owner first.
  const farthest = Math.max(...order.map((caller, index) => Math.abs(caller - 1 - index)));
  expect(farthest).toBeLessThan(50);
  expect(tookMs).toBeLessThan((calls / limit) * 1_400);
});

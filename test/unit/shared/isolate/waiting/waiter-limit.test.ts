/** The limit on waiting requests in one isolate, over all clients. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { LocalLimits } from "../../../../../shared/isolate/clients/local-limits.ts";
import { WAIT_MAX } from "../../../../../shared/isolate/timeouts.ts";
import { WAITERS_MAX_ALL, WaiterLimit } from "../../../../../shared/isolate/waiting/waiter-limit.ts";
import { WAITERS_MAX, type Waiter } from "../../../../../shared/isolate/waiting/waiter-queue.ts";
import { DEADLINE_MAX } from "../../../../../shared/rules/parsing/rule-schema.ts";
import { after, type EpochMs, NEVER } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { ManualWorld, ruleWith } from "../../../support/manual-world.ts";
import { at, T0 } from "../../../support/test-owner.ts";

const createWaiter = (queuedAt: EpochMs): Waiter => ({
  cost: 1,
  isOpen: false,
  queuedAt,
  waitsUntil: queuedAt,
  expiresAt: after(queuedAt, WAIT_MAX),
  state: "waiting",
  reservation: undefined,
  retryAt: NEVER,
  limits: new LocalLimits(ruleWith()),
  wake: () => {},
});
/** Adds waiting requests for one key until the limit refuses more. */
function fill(limit: WaiterLimit, now: EpochMs): Waiter[] {
  const waiters: Waiter[] = [];
  while (limit.canAdd(waiters.length, now)) {
    const waiter = createWaiter(now);
    limit.add(waiter, now);
    waiters.push(waiter);
  }
  return waiters;
}

describe("the waiter limit", () => {
  it("gives each new key half of the capacity that earlier keys have left", () => {
    const limit = new WaiterLimit();
    expect([0, 1, 2].map(() => fill(limit, T0).length)).toEqual([4_096, 2_048, 1_024]);
  });

  it("accepts a key's first waiter until the whole capacity is taken", () => {
    const limit = new WaiterLimit();
    for (let key = 0; key < WAITERS_MAX_ALL; key += 1) {
      expect(limit.canAdd(0, T0)).toBe(true);
      limit.add(createWaiter(T0), T0);
    }
    expect(limit.canAdd(0, T0)).toBe(false);
  });

  it("frees the capacity of granted, denied and failed waiters", () => {
    const limit = new WaiterLimit();
    const waiters = fill(limit, T0);
    for (const state of ["granted", "denied", "failed"] as const) {
      const leaving = waiters.splice(0, 1_000);
      for (const waiter of leaving) {
        waiter.state = state;
      }
    }
    // 1,096 of them are still waiting.
    expect(fill(limit, at(1)).length).toBe((WAITERS_MAX_ALL - 1_096) / 2);
  });

  it("frees the capacity of waiters that are older than WAIT_MAX", () => {
    expect(WAIT_MAX).toBe(2 * DEADLINE_MAX);
    const limit = new WaiterLimit();
    for (let key = 0; key < WAITERS_MAX_ALL; key += 1) {
      limit.add(createWaiter(T0), T0);
    }
    expect(limit.canAdd(0, at(WAIT_MAX - 1))).toBe(false);
    expect(limit.canAdd(0, at(WAIT_MAX))).toBe(true);
  });

  it("recounts its waiters at most once per millisecond when it is full", () => {
    const limit = new WaiterLimit();
    const waiters = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13].flatMap(() => fill(limit, T0));
    expect(waiters.length).toBe(WAITERS_MAX_ALL);
    expect(limit.canAdd(0, at(1))).toBe(false);
    for (const waiter of waiters) {
      waiter.state = "granted";
    }
    expect(limit.canAdd(0, at(1))).toBe(false);
    expect(limit.canAdd(0, at(2))).toBe(true);
  });

  it("never exceeds WAITERS_MAX_ALL, whichever requests arrive and leave", async () => {
    const move = fc.record({ key: fc.nat(5), enters: fc.nat(3_000), leave: fc.nat(3_000) });
    await fc.assert(
      fc.property(fc.array(move, { maxLength: 20 }), (moves) => {
        const limit = new WaiterLimit();
        const waiting: Waiter[][] = [[], [], [], [], [], []];
        for (const [ms, { key, enters, leave }] of moves.entries()) {
          const own = waiting[key] as Waiter[];
          for (const waiter of own.splice(0, leave)) {
            waiter.state = "failed";
          }
          for (let n = 0; n < enters && limit.canAdd(own.length, at(ms)); n += 1) {
            const waiter = createWaiter(at(ms));
            limit.add(waiter, at(ms));
            own.push(waiter);
          }
          expect(waiting.flat().length).toBeLessThanOrEqual(WAITERS_MAX_ALL);
        }
      }),
      { numRuns: cases(100) },
    );
  });
});

describe("requests that wait in one isolate", () => {
  const rule = ruleWith({ threshold: 1, limit: 1_000_000, owners: 1, onFailure: "closed" });
  /** Sends a client's requests until one is decided without waiting. */
  const fillQueue = (world: ManualWorld, client: string): void => {
    while (world.request(0, { client, cost: 2 }).decision === undefined) {}
  };

  it("are capped over all clients: further ones are deferred, but a new client's request can still wait", () => {
    const world = new ManualWorld({ rules: [rule], sets: 64 });
    for (let client = 0; client < 4; client += 1) {
      fillQueue(world, `c${client}`);
    }
    const left = (WAITERS_MAX_ALL - WAITERS_MAX) / 2 ** 3;
    expect(world.node(0).waiting.size).toBe(WAITERS_MAX_ALL - left);
    expect(world.request(0, { client: "c0" }).decision).toMatchObject({
      deferredPart: {},
      unavailable: true,
    });
    expect(world.request(0, { client: "new" }).decision).toBeUndefined();
  });

  it("free their capacity once they are decided", () => {
    const world = new ManualWorld({ rules: [rule], sets: 64 });
    for (let client = 0; client < 40; client += 1) {
      fillQueue(world, `c${client}`);
    }
    expect(world.node(0).waiting.size).toBe(WAITERS_MAX_ALL);
    expect(world.request(0, { client: "new" }).decision).toMatchObject({ how: "degraded" });
    world.deliverAll();
    world.tick(1);
    expect(world.request(0, { client: "new" }).decision).toBeUndefined();
  });

  it("are decided by on_failure beyond the cap if the rule is neither exact nor fail-closed", () => {
    const world = new ManualWorld({ rules: [{ ...rule, threshold: 2, onFailure: "local" }], sets: 64 });
    fillQueue(world, "c0");
    const { decision } = world.request(0, { client: "c0", cost: 2 });
    expect(decision).toMatchObject({ admitted: true, how: "degraded", cause: "no-room" });
  });

  it.each([
    { onFailure: "open", limit: 10 },
    { onFailure: "closed", limit: 10 },
    // The local fallback would allow as many requests as fit beside the waiting ones.
    { onFailure: "local", limit: 5_000 },
  ] as const)(
    "are rejected with a 429 once the limit is used up, even beyond the cap with on_failure = $onFailure",
    (fields) => {
      const world = new ManualWorld({ nodes: 2, rules: [{ ...rule, ...fields }], sets: 64 });
      for (const [node, cost] of [
        [1, fields.limit - 1],
        [0, 1],
      ] as const) {
        world.requestAndDeliver(node, { cost });
      }
      // All of these arrive before the owner replies to the first one.
      const flood = Array.from({ length: WAITERS_MAX_ALL }, () => world.request(0));
      world.deliverAll();
      world.tick(1);
      const decisions = flood.map(({ decision }) => [decision?.admitted, decision?.unavailable]);
      expect(new Set(decisions.map(String))).toEqual(new Set(["false,false"]));
    },
  );
});

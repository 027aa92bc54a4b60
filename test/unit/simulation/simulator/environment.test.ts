/** The simulator's environment: the scheduler, the statistics, the machines' clocks and the network. */
import { describe, expect, it } from "vitest";
import { VirtualScheduler } from "../../../../cli/traffic/replay/simulation/scheduler.ts";
import { Clock } from "../../../../simulation/simulator/clock.ts";
import { Tally } from "../../../../simulation/simulator/faults.ts";
import {
  type Channel,
  createChannel,
  type FaultRates,
  Network,
  NO_FAULTS,
} from "../../../../simulation/simulator/network.ts";

describe("the virtual scheduler", () => {
  it("runs tasks at their due time, and simultaneous ones in the order of scheduling", () => {
    const scheduler = new VirtualScheduler(100);
    const events: string[] = [];
    const schedule = (ms: number, what: string) =>
      scheduler.after(ms, () => events.push(`${scheduler.now} ${what}`));
    for (const [ms, what] of [
      [5, "a"],
      [1, "b"],
      [5, "c"],
      [-9, "d"],
      [1, "e"],
      [9, "f"],
    ] as const) {
      schedule(ms, what);
    }
    scheduler.runUntil(105);
    expect(events).toEqual(["100 d", "101 b", "101 e", "105 a", "105 c"]);
    expect([scheduler.now, scheduler.nextAt, scheduler.size]).toEqual([105, 109, 1]);
  });
});

describe("the statistics of a run", () => {
  it("add every counter of another run", () => {
    const fields = new Map<string, unknown>(Object.entries(new Tally()));
    const one = new Tally();
    for (const [name, value] of fields) {
      Reflect.set(
        one,
        name,
        typeof value === "number"
          ? 3
          : Object.fromEntries(Object.keys(value as object).map((key) => [key, 2])),
      );
    }
    const sum = new Tally();
    sum.add(one);
    expect(sum).toEqual(one);
  });
});

describe("a machine's clock", () => {
  it("keeps its offset when its drift ends", () => {
    const scheduler = new VirtualScheduler(0);
    const clock = new Clock(scheduler);
    clock.drift = 0.01;
    scheduler.runUntil(1_000);
    expect([clock.now(), clock.aheadMs]).toEqual([1_010, 10]);
    clock.stopDrift();
    scheduler.runUntil(3_000);
    expect([clock.now(), clock.aheadMs]).toEqual([3_010, 10]);
    // Durations since the drift ended are exact. An interval that covers half of the drift has half of its error.
    expect([clock.getErrorSince(0), clock.getErrorSince(500), clock.getErrorSince(1_001)]).toEqual([
      10, 5, 0,
    ]);
  });

  it("sums its backward jumps, regardless of forward jumps in between", () => {
    const scheduler = new VirtualScheduler(0);
    const clock = new Clock(scheduler);
    for (const aheadMs of [500, -200, 100, 40]) {
      clock.step(aheadMs);
    }
    expect([clock.aheadMs, clock.setBackMs, clock.getErrorSince(0)]).toEqual([40, 760, 1_560]);
  });
});

describe("the network", () => {
  type Change = (channel: Channel) => void;
  const nothing: Change = () => {};
  const cut: Change = (channel) => {
    channel.cut = true;
  };

  /**
   * Sends a message with a latency of 10 ms. `before` changes its channel before it is sent, and `meanwhile` does so
   * after 5 ms.
   */
  function transmit(faultRates: Partial<FaultRates>, before = nothing, meanwhile = nothing) {
    const scheduler = new VirtualScheduler(0);
    const tally = new Tally();
    const network = new Network(scheduler, () => 0.5, tally);
    network.faultRates = { ...NO_FAULTS, ...faultRates };
    const channel = createChannel();
    before(channel);
    const events: string[] = [];
    scheduler.after(5, () => meanwhile(channel));
    network.carry(
      channel,
      10,
      () => events.push(`${scheduler.now} arrived`),
      () => events.push(`${scheduler.now} lost`),
    );
    scheduler.runUntil(10_000);
    const { loss, duplicate, reorder, delay } = tally.faults;
    return { events, faults: { loss, duplicate, reorder, delay } };
  }
  const none = { loss: 0, duplicate: 0, reorder: 0, delay: 0 };

  it("loses a message that is sent over a cut link, or is in flight when the link is cut", () => {
    expect(transmit({}, cut)).toEqual({ events: ["0 lost"], faults: none });
    expect(transmit({}, nothing, cut)).toEqual({ events: ["10 lost"], faults: none });
    // A loss is reported once, however many copies were in flight.
    expect(transmit({ duplicate: 1 }, nothing, cut).events).toEqual(["10 lost"]);
  });

  it("injects and counts loss, duplication, reordering and delay", () => {
    expect(transmit({ loss: 1 })).toEqual({ events: ["0 lost"], faults: { ...none, loss: 1 } });
    expect(transmit({ duplicate: 1 })).toEqual({
      events: ["10 arrived", "1510 arrived"],
      faults: { ...none, duplicate: 1 },
    });
    expect(transmit({ reorder: 1 })).toEqual({ events: ["40 arrived"], faults: { ...none, reorder: 1 } });
    expect(transmit({ delay: 1 })).toEqual({ events: ["1510 arrived"], faults: { ...none, delay: 1 } });
  });
});

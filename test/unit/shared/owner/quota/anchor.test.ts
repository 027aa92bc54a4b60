/** Which anchor an owner keeps in force, and running totals beyond 2^53, in a simulated world without faults. */
import { describe, expect, it } from "vitest";
import { getCalendarAlignment, getCalendarWindow } from "../../../../../shared/calendar.ts";
import { parseAnchor } from "../../../../../shared/isolate/anchor.ts";
import type { CommandAction } from "../../../../../shared/protocol/commands.ts";
import { buildLimitFields } from "../../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../../../shared/rules/window-alignment.ts";
import { FAULT_NAMES } from "../../../../../simulation/simulator/faults.ts";
import { runPeriodTrial } from "../../../../../simulation/simulator/periods/trial.ts";
import { CITY_PLACES } from "../../../../../simulation/simulator/plan.ts";
import { World } from "../../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../../simulation/tools/random.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { cases, isFull } from "../../../../length.ts";
import { A, B, T0, TestOwner } from "../../../support/test-owner.ts";

const DAY = 86_400_000;
const LIMIT = 100;

function createWorld(fields: object = {}) {
  const rules = readRules([{ limit: LIMIT, window: "month", threshold: 1, on_failure: "closed", ...fields }]);
  const rule = rules[0] as Rule;
  const places = CITY_PLACES.slice(0, 1);
  const world = new World({
    rules,
    places,
    random: seededRandom(1),
    wire: "bytes",
    start: Date.UTC(2027, 0),
  });
  const isolate = world.createIsolate(0);
  const toCalendar = (anchor: unknown) => rule.calendar && parseAnchor(anchor, rule.calendar);
  const goTo = (at: string | number) =>
    world.runUntil(typeof at === "string" ? Date.parse(`${at}T12:00Z`) : at);

  /** Sends a request at noon of a date. Owners lose their memory between requests. */
  function request(at: string | number, anchor?: unknown, cost = LIMIT) {
    goTo(at);
    for (const owner of world.owners.values()) {
      owner.sleep();
    }
    const sent = isolate.request({ client: "ann", cost, rules: [0], calendar: toCalendar(anchor) }, () => {});
    while (sent.decision === undefined) {
      world.step();
    }
    const { admitted, quotas } = sent.decision;
    return { admitted, reset: new Date((quotas[0]?.resetAt ?? 0) + 1_000).toISOString().slice(0, 10) };
  }

  function command(at: string, action: CommandAction, anchor?: string) {
    goTo(at);
    const stated = buildLimitFields(
      rule,
      getWindowAlignment(rule, 0, isolate.now()),
      "rule",
      toCalendar(anchor),
    );
    let reply: unknown;
    world.send(isolate, rule, { ...stated, key: world.hashers[0]?.hash("ann") ?? "", action }, (result) => {
      reply = result;
    });
    while (reply === undefined) {
      world.step();
    }
    return reply;
  }
  return { request, command };
}

/** Returns how many whole quotas a customer gets in 2027 if it asks for one every day. */
function countQuotas(getAnchor: (day: number, now: number) => unknown): number {
  const { request } = createWorld();
  const days = Array.from({ length: 365 }, (_, day) => [day, Date.UTC(2027, 0, 1, 12) + day * DAY] as const);
  return days.filter(([day, now]) => request(now, getAnchor(day, now)).admitted).length;
}

describe("an anchor that keeps changing", () => {
  it.runIf(isFull)("gives one short period at most if it flips between two dates", () => {
    expect(countQuotas(() => "2026-01-01")).toBe(12);
    for (const other of ["2026-01-02", "2026-01-15", "2026-01-31"]) {
      for (const run of [1, 2, 17, 45]) {
        expect(countQuotas((day) => (Math.floor(day / run) % 2 ? other : "2026-01-01"))).toBeLessThanOrEqual(
          13,
        );
      }
    }
  });

  it("gives no additional period if it is always the current time", () => {
    expect(countQuotas((_, now) => now - 1)).toBeLessThanOrEqual(13);
  });

  it("gives a full period after each short one, whatever the dates", () => {
    expect(countQuotas((_, now) => now + 2 * DAY)).toBeLessThanOrEqual(1 + 2 * 12);
  });
});

describe("a changed anchor", () => {
  it("applies in the next period, although an isolate still holds quota from the previous one", () => {
    const calendar = { unit: "month", timeZone: "UTC", anchor: Date.UTC(2020, 0, 10) } as const;
    const owner = new TestOwner({ calendar, grid: getCalendarAlignment(calendar, T0) });
    const anchor = Date.UTC(2020, 0, 20);
    const rule = { ...owner.rule, calendar: { ...calendar, anchor } };
    owner.getReply({ source: A, want: [1] }, 0);
    owner.getReply({ source: B, want: [1], rule }, getCalendarWindow(calendar, T0).end - T0);
    expect(owner.account.policy.calendar?.anchor).toBe(anchor);
  });

  it("applies at once if the counter is 0, and earlier periods do not count again", () => {
    const { request } = createWorld();
    expect(request("2027-01-25", "2026-01-01")).toEqual({ admitted: true, reset: "2027-02-01" });
    expect(request("2027-02-10", "2026-01-20")).toEqual({ admitted: true, reset: "2027-02-20" });
  });

  it("is dropped if the old anchor returns before the period ends", () => {
    const { request } = createWorld();
    request("2027-01-05", "2026-01-01");
    request("2027-01-10", "2026-01-20");
    request("2027-01-15", "2026-01-01");
    expect(request("2027-02-02")).toEqual({ admitted: true, reset: "2027-03-01" });
  });

  it("does not come from a peek, and may be the start of the current period", () => {
    const { request, command } = createWorld();
    request("2027-01-06", "2027-01-05");
    command("2027-02-06", { kind: "peek", cost: 1 }, "2027-01-20");
    expect(request("2027-02-07", "2027-02-05").reset).toBe("2027-03-05");
    expect(request("2027-03-07", "2027-03-06").reset).toBe("2027-04-06");
  });

  const topUp: CommandAction = { kind: "adjust", type: "top-up", amount: 50 };

  it("does not shorten a top-up", () => {
    const { request, command } = createWorld();
    command("2027-01-05", topUp, "2026-01-01");
    expect(request("2027-01-20", "2027-01-10", 150)).toEqual({ admitted: true, reset: "2027-02-01" });
  });

  it("keeps a top-up that was made without an anchor, or before a reset", () => {
    const { request, command } = createWorld();
    command("2027-01-05", topUp);
    expect(request("2027-01-20", "2027-01-10", 150)).toEqual({ admitted: true, reset: "2027-02-10" });
    command("2027-01-25", { kind: "reset" }, "2027-01-25");
    expect(request("2027-01-26", undefined, 150)).toEqual({ admitted: true, reset: "2027-02-25" });
  });

  it("is not undone by a repeated adjustment", () => {
    const { request, command } = createWorld();
    const restart = (date: string): CommandAction => ({
      kind: "adjust",
      type: "set-count",
      amount: 0,
      id: date.replaceAll("-", "").repeat(2),
    });
    for (const anchor of ["2027-01-03", "2027-01-04", "2027-01-05"]) {
      command(anchor, restart(anchor), anchor);
    }
    command("2027-01-06", restart("2027-01-03"), "2027-01-03");
    expect(request("2027-01-07").reset).toBe("2027-02-05");
  });

  it("is removed by forget", () => {
    const { request, command } = createWorld();
    request("2027-01-12", "2026-01-10");
    command("2027-01-13", { kind: "reset", forget: true });
    expect(request("2027-01-14").reset).toBe("2027-02-01");
  });
});

it.runIf(isFull).each([0, "auto"])(
  "an isolate stays exact after it has allowed more than 2^53 in total (lease = %s)",
  (lease) => {
    const limit = 10 ** 13 - 1;
    const { request } = createWorld({
      limit,
      lease,
      window: "10s",
      algorithm: "fixed-window",
      align: "clock",
    });
    const outcomes = new Set<string>();
    for (let window = 1; window <= 1_000; window += 1) {
      const at = Date.UTC(2027, 0) + window * 10_000;
      outcomes.add(
        [limit - 1, 1, 1]
          .map((cost, index) => request(at + 1_000 * (index + 1), undefined, cost).admitted)
          .join(),
      );
    }
    expect([...outcomes]).toEqual(["true,true,false"]);
  },
);

it("a window of 60 days forgets nothing after 2^32 ms, and counts nothing twice", () => {
  const { request } = createWorld({ limit: 10, window: "60d", threshold: 4 });
  const start = Date.UTC(2027, 0, 2);
  request(start, undefined, 2);
  expect(request(start + 2 ** 32 + DAY, undefined, 9).admitted).toBe(false);
  expect(request(start + 61 * DAY, undefined, 10).admitted).toBe(true);
});

it("the unreported grant of an evicted isolate does not count in the next period", () => {
  expect(runPeriodTrial({ seed: 158, faults: FAULT_NAMES }).violation).toBeUndefined();
});

it.runIf(isFull)("the simulator draws every window, anchors and large limits, without a violation", () => {
  const drawn = new Set<string>();
  for (let seed = 1; seed <= Math.max(40, cases(150)); seed += 1) {
    const { plan, tally, violation } = runPeriodTrial({ seed, faults: FAULT_NAMES });
    expect(violation, `seed ${seed}`).toBeUndefined();
    const { calendar, algorithm, limit } = plan.rules[0] as Rule;
    drawn.add(calendar?.unit ?? algorithm);
    if (plan.changesAnchor) {
      drawn.add("change");
    }
    if (limit === 10 ** 13 && tally.admitted > 0 && tally.admitted < tally.requests) {
      drawn.add("large");
    }
  }
  const expected = [
    "hour",
    "day",
    "week",
    "month",
    "year",
    "fixed-window",
    "sliding-window",
    "change",
    "large",
  ];
  expect([...drawn].sort()).toEqual(expected.sort());
});

/** Temporary rule changes at four POPs in the simulator, with all of its checkers. */
import { afterEach, describe, expect, it } from "vitest";
import type { Decision } from "../../../../../shared/isolate/decision.ts";
import { Account } from "../../../../../shared/owner/account.ts";
import { getAlgorithm, USAGE_ENTRIES_MAX } from "../../../../../shared/owner/quota/algorithms.ts";
import { getQuota } from "../../../../../shared/owner/quota/quota.ts";
import { type RuleChange, stampNextChange } from "../../../../../shared/protocol/change.ts";
import type { CommandAction } from "../../../../../shared/protocol/commands.ts";
import { buildPolicy } from "../../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../../../shared/rules/window-alignment.ts";
import { durationMs, epochMs } from "../../../../../shared/time.ts";
import { advance } from "../../../../../simulation/simulator/checks/advance.ts";
import { Checks } from "../../../../../simulation/simulator/checks/all.ts";
import type { Isolate } from "../../../../../simulation/simulator/isolate.ts";
import { CITY_PLACES } from "../../../../../simulation/simulator/plan.ts";
import { World } from "../../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../../simulation/tools/random.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";

const HOUR = 3_600_000;
const places = CITY_PLACES.filter(({ code }) => ["LHR", "CDG", "ORD", "NRT"].includes(code));
let checks: Checks;
afterEach(() => expect(checks.violations).toEqual([]));

function createSite(fields: object, nothingFails = true) {
  const rules = readRules([{ limit: 100, window: "1m", ...fields }]);
  const world = new World({ rules, places, random: seededRandom(1), wire: "bytes" });
  world.observer = checks = new Checks(world, nothingFails);
  const now = () => epochMs(Math.floor(world.scheduler.now));
  const made: RuleChange[] = [];
  const startIsolates = () => {
    for (const place of places.keys()) {
      world.createIsolate(place);
    }
    advance(world, 1_000);
  };
  startIsolates();
  function send(place = 0, client = "a"): Decision {
    const request = (world.isolates[place] as Isolate).request({ client, cost: 1, rules: [0] }, () => {});
    advance(world, 5_000, () => request.decision !== undefined);
    return request.decision as Decision;
  }
  return {
    world,
    now,
    send,
    /** Sends several requests in sequence, and returns how many were allowed. */
    admitted: (count: number, place = 0, client = "a") =>
      Array.from({ length: count }, () => send(place, client)).filter(
        ({ admitted: countAllowed }) => countAllowed,
      ).length,
    /** Makes a change, and advances the time by a second. */
    change(terms: Partial<RuleChange>, lastsMs = HOUR): RuleChange {
      const change = {
        ...stampNextChange(made, durationMs(lastsMs), now(), 0),
        ruleVersion: rules[0]?.ruleId ?? "",
        ...terms,
      };
      made.push(change);
      world.observer.onRuleChangeMade(change);
      world.change(0, change);
      advance(world, 1_000);
      return change;
    },
    command(client: string, action: CommandAction): void {
      world.command(0, 0, client, action, () => {});
      advance(world, 1_000);
    },
    killAll(): void {
      for (const isolate of world.isolates) {
        world.evict(isolate);
      }
      for (const hub of world.hubs) {
        hub.die();
      }
      for (const owner of world.owners.values()) {
        if (owner.current !== undefined) {
          owner.end(owner.current);
        }
      }
      startIsolates();
    },
  };
}

describe.each([false, true])(
  "one second after a change (all isolates, hubs and owners restart in between: %s)",
  (isKilled) => {
    it("every POP applies a lowered limit, the restored limit, and shadow mode", () => {
      const { change, admitted: countAllowed, send, killAll } = createSite({}, !isKilled);
      const everywhere = (count: number) => places.map((_, place) => countAllowed(count, place));
      const applyChange = (...args: Parameters<typeof change>) => {
        change(...args);
        if (isKilled) {
          killAll();
        }
      };
      expect(everywhere(6)).toEqual([6, 6, 6, 6]);
      applyChange({ limit: 10 });
      // New isolates have their local allowance, as under any limit.
      if (isKilled) {
        expect(Math.max(...everywhere(6))).toBe(5);
      }
      expect(everywhere(6)).toEqual([0, 0, 0, 0]);
      expect(send().quotas).toMatchObject([{ limit: 10, remaining: 0 }]);
      applyChange({}, 0);
      expect(everywhere(2)).toEqual([2, 2, 2, 2]);
      applyChange({ limit: 10, mode: "shadow" });
      expect(everywhere(8)).toEqual([8, 8, 8, 8]);
    });
  },
);

describe("a lowered limit caps the local allowance", () => {
  it.each([1, 2, 4, 5, 10])("at a limit of %i, for new clients and for known ones", (limit) => {
    const { world, change, admitted: countAllowed } = createSite({});
    /** How many requests of a burst one isolate allows without waiting for the owner. */
    const countLocal = (place: number, client: string): number =>
      Array.from({ length: 10 }, () =>
        (world.isolates[place] as Isolate).request({ client, cost: 1, rules: [0] }, () => {}),
      ).filter(({ decision }) => decision?.admitted).length;
    expect(countLocal(0, "before")).toBe(5);
    // The claim gives this client a record in every isolate.
    expect(countAllowed(4, 0, "known")).toBe(4);
    advance(world, 59_000);
    change({ limit });
    advance(world, 1_000);
    const expected = Math.min(5, limit);
    expect([countLocal(1, "new"), countLocal(1, "known")]).toEqual([expected, expected]);
    advance(world, 5_000);
  });
});

describe("a temporary change to shadow mode", () => {
  const rule = { limit: 10, threshold: 1, block_for: ["10m", "7d"] };
  const getBanMinutes = ({ retryAt }: Decision, now: number) => Math.round((retryAt - now) / 60_000);

  it.each(["expires", "is ended"])("leaves no ban and no escalation when it %s", (end) => {
    const { world, now, change, admitted: countAllowed, send } = createSite(rule);
    change({ mode: "shadow" }, end === "expires" ? 90_000 : HOUR);
    expect(countAllowed(15)).toBe(15);
    advance(world, 90_000);
    if (end === "is ended") {
      change({}, 0);
    }
    expect([countAllowed(5), countAllowed(5, 1)]).toEqual([5, 5]);
    expect(getBanMinutes(send(), now())).toBe(10);
  });

  it("suspends an earlier ban, and neither lifts nor extends it", () => {
    const { world, now, change, admitted: countAllowed, send } = createSite(rule);
    expect(countAllowed(11)).toBe(10);
    change({ mode: "shadow" }, 120_000);
    expect(countAllowed(15)).toBe(15);
    advance(world, 120_000);
    expect(send()).toMatchObject({ admitted: false, ban: "automatic" });
    expect(getBanMinutes(send(1), now())).toBe(8);
  });

  it("still applies after the owner restarts", () => {
    const { world, change, admitted: countAllowed, killAll } = createSite(rule, false);
    change({ mode: "shadow" }, 90_000);
    expect(countAllowed(5)).toBe(5);
    killAll();
    expect(countAllowed(15)).toBe(15);
    advance(world, 150_000);
    expect(countAllowed(1)).toBe(1);
  });

  it("decides the requests over the limit without calling the owner each time", () => {
    const { change, admitted: countAllowed, send } = createSite(rule);
    change({ mode: "shadow" });
    countAllowed(11);
    expect(send()).toMatchObject({ admitted: true, how: "blocked" });
  });
});

describe("a change that expires while no request arrives", () => {
  it("a client over a lowered limit may retry at the expiry, and then gets the rest of the deployed limit", () => {
    const { world, change, admitted: countAllowed, send } = createSite({ window: "1d", threshold: 1 });
    const { until } = change({ limit: 10 });
    expect(countAllowed(11)).toBe(10);
    expect(Math.abs(send().retryAt - until)).toBeLessThan(10);
    for (const object of [...world.hubs, ...world.owners.values()]) {
      object.sleep();
    }
    world.runUntil(until + 10);
    expect(countAllowed(100)).toBe(90);
  });

  it("leases from a raised limit are not spent after the expiry", () => {
    const { world, change, admitted: countAllowed } = createSite({ limit: 10 });
    const { until } = change({ limit: 1_000 }, 5_000);
    expect(countAllowed(20)).toBe(20);
    const getLeased = () =>
      [...(world.isolates[0] as Isolate).clients.records()][0]?.lease.getLeased(epochMs(world.scheduler.now));
    expect(getLeased()).toBeGreaterThan(0);
    world.runUntil(until);
    expect([getLeased(), countAllowed(5)]).toEqual([0, 0]);
  });
});

it("a lowered limit shrinks a token bucket in proportion, and the refill rate follows the limit in force", () => {
  const {
    world,
    change,
    admitted: countAllowed,
  } = createSite({ algorithm: "token-bucket", limit: 60, burst: 30, threshold: 1 });
  const { until } = change({ limit: 6 }, 21_500);
  expect(countAllowed(10)).toBe(3);
  world.runUntil(until);
  expect(countAllowed(40)).toBe(29);
});

it("a raised limit lifts automatic bans, but not manual ones", () => {
  const {
    change,
    admitted: countAllowed,
    command,
    now,
  } = createSite({ limit: 2, threshold: 1, block_for: "1h" });
  expect([countAllowed(3), countAllowed(3, 0, "b")]).toEqual([2, 2]);
  command("b", { kind: "block", until: epochMs(now() + HOUR) });
  change({ limit: 4 });
  expect([countAllowed(3, 1), countAllowed(3, 1, "b")]).toEqual([2, 0]);
});

it("a ban from a changed block_for lasts for that duration, but ends with the change", () => {
  const {
    world,
    change,
    admitted: countAllowed,
    send,
    now,
  } = createSite({ limit: 2, window: "10s", threshold: 1 });
  const { until } = change({ blockForMs: durationMs(40_000) }, 60_000);
  for (const banEnd of [now() + 40_000, until]) {
    expect(countAllowed(3)).toBe(2);
    expect(Math.abs(send().retryAt - banEnd)).toBeLessThan(100);
    advance(world, banEnd + 100 - now());
  }
  expect(countAllowed(1)).toBe(1);
});

it("an override takes precedence over a change, which applies when the override ends", () => {
  const { world, change, admitted: countAllowed, command, now } = createSite({ threshold: 1 });
  change({ limit: 5 });
  command("a", { kind: "override", limit: 2, until: epochMs(now() + 5_000) });
  expect(countAllowed(9)).toBe(2);
  advance(world, 5_000);
  expect(countAllowed(9)).toBe(3);
});

it("a lowered limit drops no usage that counts under the deployed limit, even beyond USAGE_ENTRIES_MAX entries", () => {
  const { world, now } = createSite({ limit: 1_000 });
  const rule = world.rules[0] as Rule;
  const account = new Account({ rule: buildPolicy(rule, getWindowAlignment(rule, 0, now())), key: "" });
  account.change = { id: 1, until: epochMs(now() + HOUR), limit: 10 };
  const { add, count: counted } = getAlgorithm(account.policy);
  for (let ms = 1; ms <= USAGE_ENTRIES_MAX + 50; ms += 1) {
    add(account.usage, { at: epochMs(now() - ms), cost: 1 }, getQuota(account), now());
  }
  expect(counted(account.usage, [], account.policy, now())).toBe(USAGE_ENTRIES_MAX + 50);
});

it("a change to a limit of 0 does not reject a client with an override that was exhausted a moment ago", () => {
  const {
    change,
    admitted: countAllowed,
    command,
    now,
  } = createSite({ limit: 2, window: "1s", threshold: 1 });
  command("a", { kind: "override", limit: 3, until: epochMs(now() + HOUR) });
  expect(countAllowed(4)).toBe(3);
  change({ limit: 0 });
  expect(countAllowed(1)).toBe(1);
});

/** The audit events that a decision produces, and an audit of the real limiter in the simulator. */
import { describe, expect, it } from "vitest";
import { AUDIT_WAIT, Auditor } from "../../../../../plugins/accuracy/logic/auditor.ts";
import { OBSERVE_INTERVAL, Observations } from "../../../../../plugins/accuracy/logic/observations.ts";
import { decodeReport } from "../../../../../plugins/accuracy/logic/report.ts";
import type { CommandAction } from "../../../../../shared/protocol/commands.ts";
import { after, durationMs, epochMs } from "../../../../../shared/time.ts";
import { CITY_PLACES } from "../../../../../simulation/simulator/plan.ts";
import { World } from "../../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../../simulation/tools/random.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { cases } from "../../../../length.ts";
import { AuditedIsolate, type Outcome } from "../../../support/audited-isolate.ts";

const CODES = ["LHR", "NRT", "ORD"];
const PLACES = CODES.flatMap((code) => CITY_PLACES.filter((place) => place.code === code));
const CLIENT = "ip=203.0.113.9";

const createWorld = (rules: readonly object[], seed = 1): World =>
  new World({ rules: readRules(rules), places: PLACES, random: seededRandom(seed) });

/** A rule that sends every request to the owner. */
const exactRule = { limit: 3, window: "1m", threshold: 1, lease: 0, grace: 0 };

/** Sends a client's requests, and returns the audit events of the last one. */
function getLastSamples(rules: readonly object[], requests: number) {
  const observed = new AuditedIsolate(createWorld(rules));
  for (let before = 1; before < requests; before += 1) {
    observed.request(CLIENT);
  }
  return observed.request(CLIENT).auditEvents.map(({ ruleIndex, outcome }) => [ruleIndex, outcome]);
}

describe("the audit events of a request", () => {
  it("include every rule if all of them allow the request", () => {
    const rules = [{ ...exactRule, threshold: 3 }, exactRule];
    expect(getLastSamples(rules, 1)).toEqual([
      [0, "admitted"],
      [1, "admitted"],
    ]);
  });

  it("record a shadow rule's rejection although the request is allowed", () => {
    expect(getLastSamples([{ ...exactRule, limit: 1, mode: "shadow" }, exactRule], 2)).toEqual([
      [0, "denied"],
      [1, "admitted"],
    ]);
  });

  it("include only the rejecting rule, for the first rejection and for cached ones", () => {
    const rules = [{ ...exactRule, limit: 1, mode: "shadow" }, exactRule, { ...exactRule, limit: 2 }];
    expect(getLastSamples(rules, 3)).toEqual([[2, "denied"]]);
    expect(getLastSamples(rules, 4)).toEqual([[2, "denied"]]);
  });

  it("are empty if the cost exceeds the limit", () => {
    const observed = new AuditedIsolate(createWorld([exactRule]));
    const { admitted, auditEvents } = observed.request(CLIENT, 4);
    expect([admitted, auditEvents]).toEqual([false, []]);
  });

  it("exist only for audited clients, and have the cost and the time of the owner's decision", () => {
    const world = createWorld([exactRule]);
    const [hasher] = world.hashers;
    const key = hasher?.hash(CLIENT) ?? "";
    const isAudited = (hi: number): boolean => (hi >>> 0).toString(16).padStart(8, "0") === key.slice(0, 8);
    const observed = new AuditedIsolate(world, 0, { isAudited });
    expect(observed.request("ip=203.0.113.10", 2).auditEvents).toEqual([]);
    const { auditEvents } = observed.request(CLIENT, 2);
    const [account] = [...world.owners.values()].at(-1)?.current?.accounts.values() ?? [];
    expect(auditEvents).toMatchObject([{ cost: 2, at: account?.usage[0]?.at, isOverridden: false }]);
    expect(
      new AuditedIsolate(createWorld([exactRule]), 0, { isAudited: () => false }).request(CLIENT).auditEvents,
    ).toEqual([]);
  });

  it('have the outcome "unowned" if on_failure decided the request', () => {
    const world = createWorld([{ ...exactRule, on_failure: "open" }]);
    for (const { toOwner } of world.links) {
      toOwner.cut = true;
    }
    expect(new AuditedIsolate(world).request(CLIENT).auditEvents).toMatchObject([{ outcome: "unowned" }]);
  });
});

describe("isOverridden in an audit event", () => {
  /** Sends a client's first request, and returns a function that sends admin commands for that client. */
  function createKnownClient(rule: object) {
    const world = createWorld([rule]);
    const observed = new AuditedIsolate(world);
    expect(observed.request(CLIENT).auditEvents).toMatchObject([{ isOverridden: false }]);
    const command = (action: CommandAction): void => {
      world.command(0, 0, CLIENT, action, () => {});
      world.runUntil(world.scheduler.now + 1_000);
    };
    return { observed, command, until: after(observed.isolate.now(), durationMs(60_000)) };
  }

  it("is true during a manual ban, and false once it is lifted", () => {
    const { observed, command, until } = createKnownClient(exactRule);
    command({ kind: "block", until });
    expect(observed.request(CLIENT).auditEvents).toMatchObject([{ outcome: "denied", isOverridden: true }]);
    command({ kind: "unblock" });
    expect(observed.request(CLIENT).auditEvents).toMatchObject([
      { outcome: "admitted", isOverridden: false },
    ]);
  });

  it("is true during an override", () => {
    const { observed, command, until } = createKnownClient(exactRule);
    command({ kind: "override", limit: 2, until });
    expect(observed.request(CLIENT).auditEvents).toMatchObject([{ outcome: "admitted", isOverridden: true }]);
    expect(observed.request(CLIENT).auditEvents).toMatchObject([{ outcome: "denied", isOverridden: true }]);
  });

  it("is false during an automatic ban", () => {
    const { observed } = createKnownClient({ ...exactRule, limit: 1, block_for: "10m" });
    for (let again = 0; again < 2; again += 1) {
      expect(observed.request(CLIENT)).toMatchObject({
        admitted: false,
        auditEvents: [{ isOverridden: false }],
      });
    }
  });
});

/** Audits clients that exceed their limit from three continents. All of them are audited. */
function runAudit(definition: object, seed: number) {
  const world = createWorld([definition], seed);
  const random = seededRandom(seed);
  const auditor = new Auditor();
  const isolates = PLACES.map((_, place) => ({
    observed: new AuditedIsolate(world, place),
    observations: new Observations(`${place}`, world.rules),
  }));
  const report = (): void => {
    for (const { observed, observations } of isolates) {
      const now = observed.isolate.now();
      const bytes = observations.takeReport(0, now);
      const decoded = bytes && decodeReport(bytes);
      if (bytes === undefined || !decoded?.ok) {
        continue;
      }
      auditor.addReport(decoded.value, now);
      observations.onAcknowledged(0, bytes);
    }
  };
  const send = (client: string): void => {
    const { observed, observations } = isolates[
      Math.floor(random() * isolates.length)
    ] as (typeof isolates)[number];
    const done = ({ auditEvents }: Outcome): void => {
      for (const sample of auditEvents) {
        observations.record(sample);
      }
    };
    observed.send(client, done, random() < 0.1 ? 3 : 1);
  };
  // The auditor evaluates only windows that start after the rule's first report.
  send("ip=first");
  world.runUntil(world.scheduler.now + 1_000);
  report();
  const begin = world.scheduler.now + 60_000;
  world.runUntil(begin);
  for (let reportAt = begin; world.scheduler.now < begin + 120_000;) {
    world.runUntil(world.scheduler.now + random() * 1_000);
    // The traffic has bursts and pauses.
    const isPause = Math.floor(world.scheduler.now / 20_000) % 3 === 0;
    for (let left = random() < 0.1 ? 40 : 1; left > 0 && !isPause; left -= 1) {
      send(`ip=${Math.floor(random() * 3)}`);
    }
    if (world.scheduler.now < reportAt + OBSERVE_INTERVAL) {
      continue;
    }
    reportAt = world.scheduler.now;
    report();
  }
  world.runUntil(world.scheduler.now + 1_000);
  report();
  return auditor.getAccuracy(epochMs(world.scheduler.now + AUDIT_WAIT + 60_000));
}

describe("an audit of the simulated limiter", () => {
  it.each([
    { algorithm: "sliding-window", threshold: 4 },
    { algorithm: "fixed-window", threshold: 4 },
    { algorithm: "token-bucket", threshold: 4, burst: 12 },
  ])("finds an overshoot within the guaranteed maximum: $algorithm", (fields) => {
    const rule = { limit: 10, window: "20s", ...fields };
    let over = 0;
    for (let seed = 1; seed <= cases(5); seed += 1) {
      const accuracy = runAudit(rule, seed);
      if (accuracy === undefined) {
        throw new Error("nothing was reported");
      }

      expect(accuracy.admitted).toBeGreaterThan(100);
      expect(accuracy.worst).toBeLessThanOrEqual(accuracy.bound);
      over += accuracy.over;
    }
    // Local allowances do cause some overshoot, so the test is not vacuous.
    expect(over).toBeGreaterThan(0);
  });
});

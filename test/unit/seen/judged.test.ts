/** What of a decision is counted exactly beside it, and that an auditor finds the limiter to keep its promise. */
import { describe, expect, it } from "vitest";
import { readRules } from "../../../loadtest/clients/rules.ts";
import { CITY_PLACES } from "../../../loadtest/simulator/plan.ts";
import { World } from "../../../loadtest/simulator/world.ts";
import { seededRandom } from "../../../loadtest/tools/random.ts";
import { AUDIT_WAIT, Auditor } from "../../../plugins/accuracy/logic/auditor.ts";
import { OBSERVE_INTERVAL, Observations } from "../../../plugins/accuracy/logic/observations.ts";
import { decodeReport } from "../../../plugins/accuracy/logic/report.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import { after, durationMs, epochMs } from "../../../shared/time.ts";
import { cases } from "../../length.ts";
import { Observed, type Outcome } from "../core/credit-observed.ts";

const CODES = ["LHR", "NRT", "ORD"];
const PLACES = CODES.flatMap((code) => CITY_PLACES.filter((place) => place.code === code));
const CLIENT = "ip=203.0.113.9";

const worldOf = (rules: readonly object[], seed = 1): World =>
  new World({ rules: readRules(rules), places: PLACES, random: seededRandom(seed) });

/** Asks its owner for each request. */
const asking = { limit: 3, window: "1m", threshold: 1, lease: 0, grace: 0 };

/** What is noted of the last of so many requests of a client. */
function judgedOf(rules: readonly object[], requests: number) {
  const observed = new Observed(worldOf(rules));
  for (let before = 1; before < requests; before += 1) observed.request(CLIENT);
  return observed.request(CLIENT).auditSamples.map(({ ruleIndex, outcome }) => [ruleIndex, outcome]);
}

describe("what rules made of a request", () => {
  it("is every rule's, where all of them admit it", () => {
    const rules = [{ ...asking, threshold: 3 }, asking];
    expect(judgedOf(rules, 1)).toEqual([
      [0, "admitted"],
      [1, "admitted"],
    ]);
  });

  it("is a denial of a shadow rule's, where the request passes", () => {
    expect(judgedOf([{ ...asking, limit: 1, mode: "shadow" }, asking], 2)).toEqual([
      [0, "denied"],
      [1, "admitted"],
    ]);
  });

  it("is only the denying rule's, whatever others made of it before, on the first word and on later ones", () => {
    const rules = [{ ...asking, limit: 1, mode: "shadow" }, asking, { ...asking, limit: 2 }];
    expect(judgedOf(rules, 3)).toEqual([[2, "denied"]]);
    expect(judgedOf(rules, 4)).toEqual([[2, "denied"]]);
  });

  it("is nobody's, where it costs more than any quota", () => {
    const observed = new Observed(worldOf([asking]));
    const { admitted, auditSamples } = observed.request(CLIENT, 4);
    expect([admitted, auditSamples]).toEqual([false, []]);
  });

  it("is said of sampled clients alone, with their tags, costs and the time of the decision", () => {
    const world = worldOf([asking]);
    const [hasher] = world.hashers;
    const key = hasher?.hash(CLIENT) ?? "";
    const isSampled = (hi: number): boolean => (hi >>> 0).toString(16).padStart(8, "0") === key.slice(0, 8);
    const observed = new Observed(world, 0, { isSampled });
    expect(observed.request("ip=203.0.113.10", 2).auditSamples).toEqual([]);
    const { auditSamples } = observed.request(CLIENT, 2);
    expect(auditSamples).toMatchObject([{ cost: 2, at: observed.isolate.now(), isOverridden: false }]);
    expect(
      new Observed(worldOf([asking]), 0, { isSampled: () => false }).request(CLIENT).auditSamples,
    ).toEqual([]);
  });

  it("says where on_failure stood in for an owner", () => {
    const world = worldOf([{ ...asking, on_failure: "open" }]);
    for (const { toOwner } of world.links) toOwner.cut = true;
    expect(new Observed(world).request(CLIENT).auditSamples).toMatchObject([{ outcome: "unowned" }]);
  });
});

describe("what a person decided", () => {
  /** A client that its owner knows, and somebody who gives commands. */
  function known(rule: object) {
    const world = worldOf([rule]);
    const observed = new Observed(world);
    expect(observed.request(CLIENT).auditSamples).toMatchObject([{ isOverridden: false }]);
    const command = (action: CommandAction): void => {
      world.command(0, 0, CLIENT, action, () => {});
      world.runUntil(world.agenda.now + 1_000);
    };
    return { observed, command, until: after(observed.isolate.now(), durationMs(60_000)) };
  }

  it("is told apart: a block, until it is lifted", () => {
    const { observed, command, until } = known(asking);
    command({ kind: "block", until });
    expect(observed.request(CLIENT).auditSamples).toMatchObject([{ outcome: "denied", isOverridden: true }]);
    command({ kind: "unblock" });
    expect(observed.request(CLIENT).auditSamples).toMatchObject([
      { outcome: "admitted", isOverridden: false },
    ]);
  });

  it("is told apart: another limit, for as long as it holds", () => {
    const { observed, command, until } = known(asking);
    command({ kind: "override", limit: 2, until });
    expect(observed.request(CLIENT).auditSamples).toMatchObject([
      { outcome: "admitted", isOverridden: true },
    ]);
    expect(observed.request(CLIENT).auditSamples).toMatchObject([{ outcome: "denied", isOverridden: true }]);
  });

  it("is not a block that the rule itself began", () => {
    const { observed } = known({ ...asking, limit: 1, block_for: "10m" });
    for (let again = 0; again < 2; again += 1)
      expect(observed.request(CLIENT)).toMatchObject({
        admitted: false,
        auditSamples: [{ isOverridden: false }],
      });
  });
});

/** What an auditor finds of clients at three ends of the world, all of them sampled, who send more than they may. */
function audited(written: object, seed: number) {
  const world = worldOf([written], seed);
  const random = seededRandom(seed);
  const auditor = new Auditor();
  const isolates = PLACES.map((_, place) => ({
    observed: new Observed(world, place),
    observations: new Observations(`${place}`, world.rules),
  }));
  const report = (): void => {
    for (const { observed, observations } of isolates) {
      const now = observed.isolate.now();
      const bytes = observations.takeReport(0, now);
      const read = bytes && decodeReport(bytes);
      if (bytes === undefined || !read?.ok) continue;
      auditor.addReport(read.value, now);
      observations.onAcknowledged(0, bytes);
    }
  };
  const send = (client: string): void => {
    const { observed, observations } = isolates[
      Math.floor(random() * isolates.length)
    ] as (typeof isolates)[number];
    const done = ({ auditSamples }: Outcome): void => {
      for (const one of auditSamples) observations.record(one);
    };
    observed.send(client, done, random() < 0.1 ? 3 : 1);
  };
  // What an auditor says of a window it says only if it has known the rule for some time.
  send("ip=first");
  world.runUntil(world.agenda.now + 1_000);
  report();
  const begin = world.agenda.now + 60_000;
  world.runUntil(begin);
  for (let reportAt = begin; world.agenda.now < begin + 120_000; ) {
    world.runUntil(world.agenda.now + random() * 1_000);
    // In bursts, and with pauses.
    const isPause = Math.floor(world.agenda.now / 20_000) % 3 === 0;
    for (let left = random() < 0.1 ? 40 : 1; left > 0 && !isPause; left -= 1)
      send(`ip=${Math.floor(random() * 3)}`);
    if (world.agenda.now < reportAt + OBSERVE_INTERVAL) continue;
    reportAt = world.agenda.now;
    report();
  }
  world.runUntil(world.agenda.now + 1_000);
  report();
  return auditor.getAccuracy(epochMs(world.agenda.now + AUDIT_WAIT + 60_000));
}

describe("an auditor of what the core decides", () => {
  it.each([
    { algorithm: "sliding-window", threshold: 4 },
    { algorithm: "fixed-window", threshold: 4 },
    { algorithm: "token-bucket", threshold: 4, burst: 12 },
  ])("finds its promise kept: $algorithm", (kind) => {
    const rule = { limit: 10, window: "20s", ...kind };
    let over = 0;
    for (let seed = 1; seed <= cases(5); seed += 1) {
      const figures = audited(rule, seed);
      if (figures === undefined) throw new Error("nothing was reported");

      expect(figures.admitted).toBeGreaterThan(100);
      expect(figures.worst).toBeLessThanOrEqual(figures.bound);
      over += figures.over;
    }
    // Isolates that have not heard of each other do let in more.
    expect(over).toBeGreaterThan(0);
  });
});

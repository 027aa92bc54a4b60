/** Which requests an isolate samples to detect thinly spread clients. */

import { describe, expect, it } from "vitest";
import { SAMPLE_PAUSE, SAMPLES_BURST, Sampler } from "../../../../../shared/isolate/claims/sampler.ts";
import { LocalLimits } from "../../../../../shared/isolate/clients/local-limits.ts";
import { getOwnerName } from "../../../../../shared/rules/ids/owner-name.ts";
import { CITY_PLACES } from "../../../../../simulation/simulator/plan.ts";
import { World } from "../../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../../simulation/tools/random.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { AuditedIsolate, type Outcome } from "../../../support/audited-isolate.ts";
import { at } from "../../../support/test-owner.ts";
import { ruleWith } from "../../rules/rule-fixtures.ts";

const limits = new LocalLimits(ruleWith({ limit: 100, threshold: 4 }));

describe("the sampler", () => {
  const draw = (cost: number, { sampleRate } = limits, seed = 7) => {
    const sampler = new Sampler(1, seed);
    return Array.from({ length: 50_000 }, () => sampler.sample(cost, sampleRate));
  };
  const getShare = (samples: unknown[]) => samples.filter(Boolean).length / samples.length;

  it("samples each unit of cost with the plan's probability, and stores a sixth of the samples", () => {
    expect(getShare(draw(1))).toBeCloseTo(0.12, 2);
    expect(getShare(draw(3))).toBeCloseTo(1 - 0.88 ** 3, 2);
    expect(getShare(draw(1).map((sample) => sample === "stored"))).toBeCloseTo(0.02, 2);
    expect(getShare(draw(1, new LocalLimits(ruleWith({ spread: "off" }))))).toBe(0);
  });

  it("follows a limit from code", () => {
    expect(getShare(draw(1, limits.forRequest(1_200, undefined, at(0))))).toBeCloseTo(0.01, 2);
    expect(getShare(draw(1, limits.forRequest(12, undefined, at(0))))).toBe(1);
  });

  it("samples other requests with another seed", () => {
    expect(draw(1, limits, 1).join()).toBe(draw(1, limits, 1).join());
    expect(draw(1, limits, 1).join()).not.toBe(draw(1, limits, 2).join());
  });

  it.each([false, true])("keeps a part of its budget from a flooding network (repeats: %s)", (isRepeat) => {
    const sampler = new Sampler(1, 7);
    const sent = Array.from({ length: 100 }, () => sampler.trySend("a", 0, 1, isRepeat, at(0)));
    expect(sent.filter(Boolean).length).toBeLessThan(SAMPLES_BURST);
    expect(sampler.trySend("a", 0, 2, isRepeat, at(0))).toBe(true);
  });

  it("pauses the samples for one owner", () => {
    const sampler = new Sampler(1, 7);
    sampler.pause("a", at(0));
    const trySend = (owner: string, ms: number) => sampler.trySend(owner, 0, undefined, false, at(ms));
    expect([trySend("a", 1), trySend("b", 1), trySend("a", SAMPLE_PAUSE)]).toEqual([false, true, true]);
  });
});

describe("an isolate's spread samples", () => {
  /** The limit is so small that every locally allowed unit is sampled. */
  const small = { limit: 8, window: "1m", threshold: 4, grace: 0, spread: "auto" };
  const createWorld = (...rules: readonly object[]): World => {
    const places = CITY_PLACES.slice(0, 1);
    return new World({ rules: readRules(rules), places, random: seededRandom(1) });
  };
  const listSamples = ({ spreadSamples }: Outcome) => spreadSamples.map(({ request }) => request.rule.limit);

  it("cover locally allowed cost under the rules with spread detection", () => {
    const isolate = new AuditedIsolate(
      createWorld(small, { ...small, spread: "off" }, { ...small, limit: 9 }),
    );
    expect(listSamples(isolate.request("ip=1"))).toEqual([8, 9]);
  });

  it("exclude cost that is reported to the owner or paid from a lease", () => {
    const isolate = new AuditedIsolate(createWorld({ ...small, grace: 1, lease: "auto" }));
    const outcomes = Array.from({ length: 7 }, () => isolate.request("ip=1"));
    expect(outcomes.map(listSamples)).toEqual([[8], [8], [8], [], [], [], []]);
    expect(outcomes.every(({ admitted }) => admitted)).toBe(true);
  });

  it("exclude requests that on_failure allows, because their owners are unreachable", () => {
    // The isolate can create no records, so it contacts no owner.
    const isolate = new AuditedIsolate(
      createWorld({ ...small, on_failure: "open" }),
      0,
      {},
      { recordsMax: 0 },
    );
    const outcomes = Array.from({ length: 5 }, () => isolate.request("ip=1"));
    expect(outcomes.map(({ how }) => how)).toEqual([...Array(3).fill("credit"), "degraded", "degraded"]);
    expect(outcomes.slice(3).flatMap(listSamples)).toEqual([]);
  });

  it("name the client and its owner, and report no usage", () => {
    const isolate = new AuditedIsolate(createWorld({ ...small, name: "login" }));
    const { hashers, rules, pop } = isolate.isolate.clients;
    const key = hashers[0]?.hash("ip=1") ?? "";
    expect(isolate.request("ip=1", 2).spreadSamples).toMatchObject([
      {
        owner: rules[0] && getOwnerName(rules[0], key),
        request: { key, pop, spent: 0, want: [], label: undefined },
      },
    ]);
  });
});

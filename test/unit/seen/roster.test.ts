/** How many clients are limited: each once, over isolates and regions, exactly up to a bound and about right beyond it. */

import { describe, expect, it } from "vitest";
import { summarizeLimited } from "../../../plugins/dashboard/logic/limited-summary.ts";
import {
  LIMITED_FOR,
  LIMITED_SET_MAX,
  LimitedClientSet,
} from "../../../plugins/metrics/logic/limited-client-set.ts";
import { limitedSetDeltaSchema } from "../../../plugins/metrics/logic/report.ts";
import { decode, encode } from "../../../shared/protocol/codec.ts";
import type { LimitedSetDelta } from "../../../shared/protocol/dashboard-stream.ts";
import { after, durationMs, type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import { isFull } from "../../length.ts";

const T0 = epochMs(Date.UTC(2026, 11, 24));
const at = (ms: number): EpochMs => after(T0, durationMs(ms));

/** Mixes a number as a hash would: the same in every isolate. */
function mixed(client: number, salt: number): number {
  let word = Math.imul(client + 1, 0x9e3779b1) ^ salt;
  word = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35);
  return (word ^ (word >>> 16)) >>> 0;
}
const hex = (word: number): string => word.toString(16).padStart(8, "0");

interface Denied {
  readonly client: number;
  readonly rule?: string;
  readonly retryAt?: EpochMs;
  readonly path?: string;
  readonly agent?: string;
  readonly isRegular?: boolean;
}

function deny(roster: LimitedClientSet, now: EpochMs, denied: Denied): void {
  const { client, rule = "search", retryAt = now, path = "", agent = "", isRegular = false } = denied;
  const salt = rule.length;
  const [hi, lo] = [mixed(client, salt), mixed(client, salt + 1)];
  const hash = `${hex(hi)}${hex(lo)}${hex(client)}${hex(salt)}`;
  roster.recordDenial({ hi: hi | 0, lo: lo | 0 }, retryAt, now, () => ({
    id: mixed(client, 99),
    hash,
    texts: [rule, path, agent, "", ""],
    regular: Number(isRegular),
  }));
}

/** What is told, as it arrives elsewhere. */
function sent(told: LimitedSetDelta): LimitedSetDelta {
  const read = decode(limitedSetDeltaSchema, encode(told));
  if (!read.ok) throw new Error(read.error);
  return read.value;
}

const countOf = (roster: LimitedClientSet, now: EpochMs) => summarizeLimited(roster.listLimited(now), now);

describe("limited clients", () => {
  it("count once each, though four isolates in two regions deny them all", () => {
    const worker = new LimitedClientSet();
    for (const region of [0, 1]) {
      const hub = new LimitedClientSet();
      for (const isolate of [0, 1]) {
        const own = new LimitedClientSet();
        for (let client = 0; client < 2_000; client += 1)
          deny(own, at(client + region + isolate), { client });
        hub.merge(sent(own.getDelta(NEVER, at(2_002))), at(2_003));
      }
      worker.merge(sent(hub.getDelta(NEVER, at(2_010))), at(2_011));
    }
    expect(countOf(worker, at(2_011))).toMatchObject({
      clients: 2_000,
      isEstimate: false,
      rules: [{ rule: "search", clients: 2_000 }],
    });
  });

  it("do not come back with an isolate's message once they are forgotten", () => {
    const [own, hub] = [new LimitedClientSet(), new LimitedClientSet()];
    for (const client of [1, 2]) deny(own, T0, { client });
    const told = sent(own.getDelta(NEVER, T0));
    hub.merge(told, T0, (hash) => hash !== told.hashes[0]);
    expect(hub.listLimited(T0).map(({ hash }) => hash)).toEqual([told.hashes[1]]);
  });

  it("count once under two rules, and once under each", () => {
    const roster = new LimitedClientSet();
    for (const rule of ["login", "search"]) deny(roster, T0, { client: 1, rule });
    deny(roster, T0, { client: 2 });
    const { clients, rules } = countOf(roster, T0);
    expect({ clients, rules }).toEqual({
      clients: 2,
      rules: [
        { rule: "search", clients: 2 },
        { rule: "login", clients: 1 },
      ],
    });
  });

  it("are limited for as long as they are told to wait, also in silence, and for a minute at least", () => {
    const roster = new LimitedClientSet();
    deny(roster, T0, { client: 1, retryAt: at(3_600_000) });
    deny(roster, T0, { client: 2, retryAt: at(1_000) });
    expect(countOf(roster, at(LIMITED_FOR - 1)).clients).toBe(2);
    expect(countOf(roster, at(LIMITED_FOR)).clients).toBe(1);
    expect(countOf(roster, at(3_600_000)).clients).toBe(0);
  });

  it("are gone everywhere once somebody lets them in, whatever older reports say", () => {
    const [isolate, hub, worker] = [new LimitedClientSet(), new LimitedClientSet(), new LimitedClientSet()];
    deny(isolate, T0, { client: 1, retryAt: at(3_600_000) });
    const before = sent(isolate.getDelta(NEVER, at(1)));
    hub.merge(before, at(2));
    worker.merge(sent(hub.getDelta(NEVER, at(2))), at(3));
    hub.setLimitedUntil(before.hashes[0] ?? "", at(1_000), at(1_000));
    hub.merge(before, at(1_001));
    worker.merge(sent(hub.getDelta(at(3), at(1_002))), at(1_003));
    expect([countOf(hub, at(1_003)).clients, countOf(worker, at(1_003)).clients]).toEqual([0, 0]);
    // Denied again, it is another time of trouble.
    deny(isolate, at(34_000), { client: 1 });
    hub.merge(sent(isolate.getDelta(at(2), at(34_001))), at(34_002));
    expect(countOf(hub, at(34_002)).clients).toBe(1);
  });

  it("are told again only when there is news", () => {
    const roster = new LimitedClientSet();
    let told = 0;
    for (let second = 0; second < 60; second += 1) {
      for (let one = 0; one < 10; one += 1) deny(roster, at(1_000 * second + one), { client: 1 });
      told += Number(roster.getDelta(at(1_000 * second), at(1_000 * second + 500)).hashes.length > 0);
    }
    // Each 20 s, and each time that it was denied twice as often.
    expect(told).toBeLessThan(15);
  });

  it.each(isFull ? [3, 10, 40] : [3, 10])(
    "are estimated within 5 percent when they are %d times too many",
    (times) => {
      const [hub, all] = [new LimitedClientSet(), times * LIMITED_SET_MAX];
      const isolates = [new LimitedClientSet(), new LimitedClientSet(), new LimitedClientSet()];
      for (let client = 0; client < all; client += 1)
        // One sees few of them, and knows those exactly.
        for (const [index, isolate] of isolates.entries())
          if (index > 0 || client < 1_000) deny(isolate, at(Math.floor((10_000 * client) / all)), { client });
      for (const isolate of isolates) hub.merge(sent(isolate.getDelta(NEVER, at(10_000))), at(10_001));
      const { clients, isEstimate } = countOf(hub, at(10_001));
      expect(isEstimate).toBe(true);
      expect(Math.abs(clients - all) / all).toBeLessThan(0.05);
      expect(hub.listLimited(at(10_001)).length).toBeLessThanOrEqual(2 * LIMITED_SET_MAX);
    },
  );

  it("are counted exactly again when the flood is over, though some of it go on", () => {
    const roster = new LimitedClientSet();
    for (let client = 0; client < (isFull ? 20 : 5) * LIMITED_SET_MAX; client += 1)
      deny(roster, T0, { client });
    for (let second = 1; second < 180; second += 1) {
      for (let client = 0; client < 100; client += 1) deny(roster, at(1_000 * second), { client });
      roster.getDelta(at(1_000 * second), at(1_000 * second));
    }
    expect(countOf(roster, at(180_000))).toMatchObject({ clients: 100, isEstimate: false });
  });
});

describe("the lines of an attack", () => {
  const attacked = (more: readonly Denied[], botnet: Omit<Denied, "client"> = {}) => {
    const roster = new LimitedClientSet();
    for (const one of more) for (let times = 0; times < 40; times += 1) deny(roster, at(times), one);
    for (let client = 0; client < 1_799; client += 1) deny(roster, at(100), { client, ...botnet });
    return countOf(roster, at(200));
  };

  it("are one for all who are alike, and one for the customer among them", () => {
    const botnet = { path: "GET /search", agent: "botnet/1" };
    const customer = { client: 5_000, rule: "api", path: "GET /v1/orders", agent: "acme/2" };
    const { clients, groups, listed } = attacked([customer], botnet);
    expect(clients).toBe(1_800);
    expect(groups).toEqual([{ rule: "search", common: botnet, clients: 1_799, regulars: 0, since: at(100) }]);
    expect(listed).toMatchObject([{ rule: "api", denied: 40, reason: "most" }]);
  });

  it("are the same where nobody may know more than the rule", () => {
    const { groups, listed } = attacked([{ client: 5_000 }]);
    expect(groups).toMatchObject([{ rule: "search", common: {}, clients: 1_799 }]);
    expect(listed).toHaveLength(1);
  });

  it("say of a client that was admitted for long that it is a regular, though it is denied once like all others", () => {
    const roster = new LimitedClientSet();
    for (let client = 0; client < 100; client += 1) deny(roster, T0, { client, isRegular: client === 42 });
    expect(countOf(roster, at(1)).listed).toMatchObject([{ reason: "regular" }]);
    // Where many are regulars the limit is what is wrong.
    for (let client = 200; client < 300; client += 1) deny(roster, T0, { client, isRegular: true });
    const { listed, groups } = countOf(roster, at(1));
    expect(listed).toEqual([]);
    expect(groups).toMatchObject([{ clients: 200, regulars: 101 }]);
  });

  it("are one for each client while they are few", () => {
    const roster = new LimitedClientSet();
    for (let client = 0; client < 20; client += 1) deny(roster, T0, { client, path: "GET /" });
    const { listed, groups } = countOf(roster, T0);
    expect([listed.length, groups.length, listed[0]?.reason]).toEqual([20, 0, undefined]);
  });
});

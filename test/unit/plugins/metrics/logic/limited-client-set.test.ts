/**
 * Counts each limited client once across isolates and regions: exactly up to a maximum, and approximately beyond it.
 */

import { describe, expect, it } from "vitest";
import { summarizeLimited } from "../../../../../plugins/dashboard/logic/limited-summary.ts";
import {
  ENDED_MAX,
  LIMITED_FOR,
  LIMITED_SET_MAX,
  LimitedClientSet,
} from "../../../../../plugins/metrics/logic/limited-client-set.ts";
import type { LimitedSetDelta } from "../../../../../plugins/metrics/logic/messages.ts";
import { limitedSetDeltaSchema } from "../../../../../plugins/metrics/logic/report.ts";
import { decode, encode } from "../../../../../shared/protocol/codec.ts";
import { after, durationMs, type EpochMs, epochMs, NEVER } from "../../../../../shared/time.ts";
import { isFull } from "../../../../length.ts";

const T0 = epochMs(Date.UTC(2026, 11, 24));
const at = (ms: number): EpochMs => after(T0, durationMs(ms));

/** Mixes a number deterministically, like a hash. */
function mix(client: number, salt: number): number {
  let word = Math.imul(client + 1, 0x9e3779b1) ^ salt;
  word = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35);
  return (word ^ (word >>> 16)) >>> 0;
}
const hex = (word: number): string => word.toString(16).padStart(8, "0");

interface Denial {
  readonly client: number;
  readonly rule?: string;
  readonly retryAt?: EpochMs;
  readonly path?: string;
  readonly agent?: string;
  readonly isRegular?: boolean;
}

function deny(set: LimitedClientSet, now: EpochMs, denied: Denial): void {
  const { client, rule = "search", retryAt = now, path = "", agent = "", isRegular = false } = denied;
  const salt = rule.length;
  const [hi, lo] = [mix(client, salt), mix(client, salt + 1)];
  const hash = `${hex(hi)}${hex(lo)}${hex(client)}${hex(salt)}`;
  set.recordDenial({ hi: hi | 0, lo: lo | 0 }, retryAt, now, () => ({
    id: mix(client, 99),
    hash,
    texts: [rule, path, agent, "", ""],
    regular: Number(isRegular),
  }));
}

/** Encodes and decodes a delta, as sending it does. */
function transmit(delta: LimitedSetDelta): LimitedSetDelta {
  const decoded = decode(limitedSetDeltaSchema, encode(delta));
  if (!decoded.ok) {
    throw new Error(decoded.error);
  }
  return decoded.value;
}

const summarize = (set: LimitedClientSet, now: EpochMs) => summarizeLimited(set.listLimited(now), now);

describe("limited clients", () => {
  it("are in the next delta if the clock of their request lags behind the previous delta", () => {
    const isolate = new LimitedClientSet();
    isolate.getDelta(NEVER, at(1_000));
    deny(isolate, at(400), { client: 1 });
    expect(isolate.getDelta(at(1_000), at(2_000)).hashes).toHaveLength(1);
    expect(isolate.getDelta(at(2_000), at(3_000)).hashes).toEqual([]);
  });

  it("are counted once each, even if four isolates in two regions reject them all", () => {
    const worker = new LimitedClientSet();
    for (const region of [0, 1]) {
      const hub = new LimitedClientSet();
      for (const isolate of [0, 1]) {
        const local = new LimitedClientSet();
        for (let client = 0; client < 2_000; client += 1) {
          deny(local, at(client + region + isolate), { client });
        }
        hub.merge(transmit(local.getDelta(NEVER, at(2_002))), at(2_003));
      }
      worker.merge(transmit(hub.getDelta(NEVER, at(2_010))), at(2_011));
    }
    expect(summarize(worker, at(2_011))).toMatchObject({
      clients: 2_000,
      isEstimate: false,
      rules: [{ rule: "search", clients: 2_000 }],
    });
  });

  it("are not restored by an isolate's delta after they have been erased", () => {
    const [local, hub] = [new LimitedClientSet(), new LimitedClientSet()];
    for (const client of [1, 2]) {
      deny(local, T0, { client });
    }
    const delta = transmit(local.getDelta(NEVER, T0));
    hub.merge(delta, T0, (hash) => hash !== delta.hashes[0]);
    expect(hub.listLimited(T0).map(({ hash }) => hash)).toEqual([delta.hashes[1]]);
  });

  it("are counted once in total and once per rule if two rules limit them", () => {
    const set = new LimitedClientSet();
    for (const rule of ["login", "search"]) {
      deny(set, T0, { client: 1, rule });
    }
    deny(set, T0, { client: 2 });
    const { clients, rules } = summarize(set, T0);
    expect({ clients, rules }).toEqual({
      clients: 2,
      rules: [
        { rule: "search", clients: 2 },
        { rule: "login", clients: 1 },
      ],
    });
  });

  it("stay limited until their retry time without further requests, and for at least a minute", () => {
    const set = new LimitedClientSet();
    deny(set, T0, { client: 1, retryAt: at(3_600_000) });
    deny(set, T0, { client: 2, retryAt: at(1_000) });
    expect(summarize(set, at(LIMITED_FOR - 1)).clients).toBe(2);
    expect(summarize(set, at(LIMITED_FOR)).clients).toBe(1);
    expect(summarize(set, at(3_600_000)).clients).toBe(0);
  });

  it("are removed everywhere when they are unblocked, even if an older delta arrives later", () => {
    const [isolate, hub, worker] = [new LimitedClientSet(), new LimitedClientSet(), new LimitedClientSet()];
    deny(isolate, T0, { client: 1, retryAt: at(3_600_000) });
    const before = transmit(isolate.getDelta(NEVER, at(1)));
    hub.merge(before, at(2));
    worker.merge(transmit(hub.getDelta(NEVER, at(2))), at(3));
    hub.setLimitedUntil(before.hashes[0] ?? "", at(1_000), at(1_000));
    hub.merge(before, at(1_001));
    worker.merge(transmit(hub.getDelta(at(3), at(1_002))), at(1_003));
    expect([summarize(hub, at(1_003)).clients, summarize(worker, at(1_003)).clients]).toEqual([0, 0]);
    // A new rejection starts a new period.
    deny(isolate, at(34_000), { client: 1 });
    hub.merge(transmit(isolate.getDelta(at(2), at(34_001))), at(34_002));
    expect(summarize(hub, at(34_002)).clients).toBe(1);
  });

  it("stay as ended for a day after they got quota, but only the latest ones", () => {
    const hub = new LimitedClientSet();
    const getHash = (client: number): string => hex(mix(client, 1)).repeat(4);
    for (let client = 0; client <= ENDED_MAX; client += 1) {
      hub.addEnded("search", getHash(client), at(client));
    }

    const { hashes, ended } = transmit(hub.getDelta(NEVER, at(3_600_000)));
    expect([hashes.length, ended?.length]).toEqual([ENDED_MAX, ENDED_MAX]);
    expect(hashes).not.toContain(getHash(0));
    expect(hub.getDelta(NEVER, at(25 * 3_600_000)).hashes).toEqual([]);
  });

  it("appear in a delta only if their entry has changed significantly", () => {
    const set = new LimitedClientSet();
    let deltas = 0;
    for (let second = 0; second < 60; second += 1) {
      for (let ms = 0; ms < 10; ms += 1) {
        deny(set, at(1_000 * second + ms), { client: 1 });
      }
      deltas += Number(set.getDelta(at(1_000 * second), at(1_000 * second + 500)).hashes.length > 0);
    }
    // An entry is resent every 20 s, and whenever its number of rejections doubles.
    expect(deltas).toBeLessThan(15);
  });

  it.each(isFull ? [3, 10, 40] : [3, 10])(
    "are estimated within 5 percent if there are %d times more than the set can hold",
    (times) => {
      const [hub, all] = [new LimitedClientSet(), times * LIMITED_SET_MAX];
      const isolates = [new LimitedClientSet(), new LimitedClientSet(), new LimitedClientSet()];
      for (let client = 0; client < all; client += 1) {
        // The first isolate sees only a few clients, so its set is exact.
        for (const [index, isolate] of isolates.entries()) {
          if (index > 0 || client < 1_000) {
            deny(isolate, at(Math.floor((10_000 * client) / all)), { client });
          }
        }
      }
      for (const isolate of isolates) {
        hub.merge(transmit(isolate.getDelta(NEVER, at(10_000))), at(10_001));
      }
      const { clients, isEstimate } = summarize(hub, at(10_001));
      expect(isEstimate).toBe(true);
      expect(Math.abs(clients - all) / all).toBeLessThan(0.05);
      expect(hub.listLimited(at(10_001)).length).toBeLessThanOrEqual(2 * LIMITED_SET_MAX);
    },
  );

  it("are counted exactly again after a flood, even if some of its clients continue", () => {
    const set = new LimitedClientSet();
    for (let client = 0; client < (isFull ? 20 : 5) * LIMITED_SET_MAX; client += 1) {
      deny(set, T0, { client });
    }
    for (let second = 1; second < 180; second += 1) {
      for (let client = 0; client < 100; client += 1) {
        deny(set, at(1_000 * second), { client });
      }
      set.getDelta(at(1_000 * second), at(1_000 * second));
    }
    expect(summarize(set, at(180_000))).toMatchObject({ clients: 100, isEstimate: false });
  });
});

describe("the summary of an attack", () => {
  const summarizeAttack = (others: readonly Denial[], botnet: Omit<Denial, "client"> = {}) => {
    const set = new LimitedClientSet();
    for (const denial of others) {
      for (let times = 0; times < 40; times += 1) {
        deny(set, at(times), denial);
      }
    }
    for (let client = 0; client < 1_799; client += 1) {
      deny(set, at(100), { client, ...botnet });
    }
    return summarize(set, at(200));
  };

  it("groups similar clients, and lists a customer that differs from them separately", () => {
    const botnet = { path: "GET /search", agent: "botnet/1" };
    const customer = { client: 5_000, rule: "api", path: "GET /v1/orders", agent: "acme/2" };
    const { clients, groups, listed } = summarizeAttack([customer], botnet);
    expect(clients).toBe(1_800);
    expect(groups).toMatchObject([
      { rule: "search", common: botnet, clients: 1_799, regulars: 0, since: at(100) },
    ]);
    expect(listed).toMatchObject([{ rule: "api", denied: 40, reason: "most" }]);
  });

  it("groups clients by rule alone if no request details are recorded", () => {
    const { groups, listed } = summarizeAttack([{ client: 5_000 }]);
    expect(groups).toMatchObject([{ rule: "search", common: {}, clients: 1_799 }]);
    expect(listed).toHaveLength(1);
  });

  it("lists a regular client separately, even if it was rejected only once like the others", () => {
    const set = new LimitedClientSet();
    for (let client = 0; client < 100; client += 1) {
      deny(set, T0, { client, isRegular: client === 42 });
    }
    expect(summarize(set, at(1)).listed).toMatchObject([{ reason: "regular" }]);
    // If many clients are regulars, the limit itself is too low, so none is singled out.
    for (let client = 200; client < 300; client += 1) {
      deny(set, T0, { client, isRegular: true });
    }
    const { listed, groups } = summarize(set, at(1));
    expect(listed).toEqual([]);
    expect(groups).toMatchObject([{ clients: 200, regulars: 101 }]);
  });

  it("lists each client separately if there are only a few", () => {
    const set = new LimitedClientSet();
    for (let client = 0; client < 20; client += 1) {
      deny(set, T0, { client, path: "GET /" });
    }
    const { listed, groups } = summarize(set, T0);
    expect([listed.length, groups.length, listed[0]?.reason]).toEqual([20, 0, undefined]);
  });
});

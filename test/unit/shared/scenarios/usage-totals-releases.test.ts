/**
 * Runs the whole package in virtual time. Invoices must equal the allowed requests, whether isolates or owners record
 * the usage.
 */
import { describe, expect, test } from "vitest";
import { DAY, HOUR, MINUTE, SECOND } from "../../../../simulation/bill/traffic.ts";
import { drawBelow, seededRandom } from "../../../../simulation/tools/random.ts";
import { type Bundle, buildBundle } from "../../../../simulation/virtual-platform/bundle.ts";
import type { ObjectClass } from "../../../../simulation/virtual-platform/durable-object.ts";
import { POPS } from "../../../../simulation/virtual-platform/places.ts";
import { Platform } from "../../../../simulation/virtual-platform/platform.ts";
import { PREVIOUS } from "../../../previous-release.ts";

interface Package {
  readonly KeyOwner: ObjectClass;
  createLimiter(options: object): {
    limitAll(keys: object): Promise<{ success: boolean }>;
    usage(rule: string, key: string, options: object): Promise<{ allowed: number; final: boolean }>;
  };
}

interface Scenario {
  readonly seed: number;
  /** The code of every second isolate. */
  readonly otherIsolates?: Bundle;
  /** The code that the Durable Objects run from the first noon until the second. */
  readonly rollback?: Bundle;
}

const current = await buildBundle();
const released = PREVIOUS === undefined ? current : await buildBundle(PREVIOUS);
const rules = {
  burst: { limit: 20, window: "1m", threshold: 1, grace: 0 },
  api: { limit: 1_000_000, window: "day", usage: true },
};
const REQUESTS = 300;

/** A client changes its pace, another rule rejects its bursts, and a fifth of the owners' replies is lost. */
async function expectExactInvoices({
  seed,
  otherIsolates = current,
  rollback = current,
}: Scenario): Promise<void> {
  const random = seededRandom(seed);
  const platform: Platform = new Platform(seed, (globals) => {
    const [Current, Earlier] = [current, rollback].map((bundle) => (bundle(globals) as Package).KeyOwner) as [
      ObjectClass,
      ObjectClass,
    ];
    const isRolledBack = (): boolean => Math.abs(clock.now - start - DAY) < DAY / 2;
    return new Proxy(Current, {
      construct: (_, args) => Reflect.construct(isRolledBack() ? Earlier : Current, args),
    });
  });
  const { clock, onError } = platform;
  const start = clock.now;
  let recordedByOwner = 0;
  const getByName = (name: string, options?: object) => {
    const stub = platform.env.KEY_OWNER.getByName(name, options);
    const ask = async (frame: Uint8Array): Promise<unknown> => {
      const reply = (await stub.ask?.(frame)) as Uint8Array;
      if (new TextDecoder().decode(reply).includes("recorded")) {
        recordedByOwner += 1;
      }
      if (random() < 0.2) {
        throw new Error("the reply was lost");
      }
      return reply;
    };
    return new Proxy(stub, { get: (target, method: string) => (method === "ask" ? ask : target[method]) });
  };
  const env = { ...platform.env, KEY_OWNER: { getByName } };
  const isolates = POPS.map((place, index) => {
    const bundle = index % 2 === 0 ? current : otherIsolates;
    return {
      place,
      limiter: platform.load((globals) => (bundle(globals) as Package).createLimiter({ rules, env })),
    };
  });
  type Isolate = (typeof isolates)[number];

  let [time, allowed] = [start, 0];
  for (let index = 0; index < REQUESTS; index += 1) {
    const gapMs = [5, SECOND, MINUTE, HOUR][Math.floor(index / 30) % 4] as number;
    time += drawBelow(random, 2 * gapMs);
    const isolate = isolates[drawBelow(random, isolates.length)] as Isolate;
    const cost = 1 + drawBelow(random, 3);
    const send = async (): Promise<void> => {
      const { success } = await isolate.limiter.limitAll({ api: { key: "ann", cost }, burst: "ann" });
      if (success) {
        allowed += cost;
      }
    };
    clock.at(time, isolate, () => send().catch(onError));
  }
  await clock.runUntil(time + 3 * DAY);

  let billed = 0;
  const reader = isolates[0] as Isolate;
  for (let at = start; at < time + DAY; at += DAY) {
    const read = async (): Promise<void> => {
      const usage = await reader.limiter.usage("api", "ann", { at });
      expect(usage.final).toBe(true);
      billed += usage.allowed;
    };
    clock.at(clock.now, reader, () => read().catch(onError));
    await clock.runUntil(clock.now + MINUTE);
  }
  expect(platform.errors).toEqual([]);
  expect(recordedByOwner).toBeGreaterThan(REQUESTS / 10);
  expect(billed).toBe(allowed);
}

test.each([1, 2])("invoices are exact with seed %i", (seed) => expectExactInvoices({ seed }));

describe.skipIf(PREVIOUS === undefined)("with version 0.12.0, invoices are exact", () => {
  test("when half of the isolates run that version", () =>
    expectExactInvoices({ seed: 3, otherIsolates: released }));
  test("after a day of rollback", () => expectExactInvoices({ seed: 4, rollback: released }));
});

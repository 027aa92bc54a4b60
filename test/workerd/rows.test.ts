/** Rows that another release wrote, or nobody: an owner goes on, counts again what isolates report, and forgets in the end. */

import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Packr } from "msgpackr/pack";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { toEpochHour } from "../../plugins/usage/logic/parts.ts";
import { Accounts } from "../../shared/owner/accounts.ts";
import { ROW_RETENTION_MAX } from "../../shared/owner/row.ts";
import { encodeLeaseRequests } from "../../shared/protocol/lease-codec.ts";
import { SCHEMA } from "../../shared/protocol/schema.ts";
import { epochMs } from "../../shared/time.ts";
import { releaseBefore } from "../unit/protocol/release-before.ts";
import { freshWorker, ruleOf } from "./fresh-worker.ts";
import { askOf, policy, ask as send, spent } from "./owners.ts";
import { type Line, logged } from "./seen.ts";

const { key } = askOf();
const ROW = `account:${policy.version}.${key}`;
const packr = new Packr({ useRecords: false });
let errors: Line[];
beforeEach(() => {
  errors = logged("error");
});

let names = 0;
const newOwner = () => {
  names += 1;
  return env.KEY_OWNER.getByName(`rows-${names}`);
};
type Owner = ReturnType<typeof newOwner>;

/** An owner that was evicted and finds these rows when it comes back, with an alarm set. */
async function ownerWith(rows: Readonly<Record<string, unknown>>): Promise<Owner> {
  const owner = newOwner();
  await runInDurableObject(owner, async (_instance, { storage }) => {
    for (const [name, row] of Object.entries(rows)) storage.kv.put(name, row);
    await storage.setAlarm(Date.now() + 86_400_000);
  });
  await evictDurableObject(owner);
  return owner;
}

const storedRows = (owner: Owner): Promise<unknown[]> =>
  runInDurableObject(owner, (_instance, { storage }) => Array.from(storage.kv.list(), ([, row]) => row));

const windowNow = (): number => Math.floor(Date.now() / policy.grid.lengthMs);

/** What a row of schema 1 held: no threshold in the policy, no bucket in the meter. */
const firstRow = (part: object = {}): Uint8Array =>
  packr.pack([
    1,
    {
      key,
      policy,
      claimedBy: "CDG",
      epoch: 7,
      meter: { window: windowNow(), current: 3, previous: 1 },
      base: 0,
      sources: [["a.1", 4, windowNow(), 2, 1, Date.now()]],
      penaltyUntil: 0,
      ...part,
    },
  ]);
/** A row of a release to come, worth keeping for another minute. */
const newerRow = (): Uint8Array => packr.pack([99, { everything: "new" }, Date.now() + 60_000]);

describe("a row of schema 1", () => {
  it("is read: its count goes on under the next epoch, and the next grant writes it in this schema", async () => {
    const owner = await ownerWith({ [ROW]: firstRow() });
    expect(await owner.inspect()).toMatchObject([{ count: 3, epoch: 8, claimedBy: "CDG" }]);
    const answer = await send(owner, { source: "b.1", epochSeen: 7, want: [1, 1, 1] });
    expect(answer).toMatchObject({ credit: 2, epoch: 8, retryMs: [expect.any(Number)], remaining: 2 });
    expect(await owner.inspect()).toMatchObject([{ count: 5, epoch: 8 }]);
    const [row] = await storedRows(owner);
    expect((row as Uint8Array)[1]).toBe(SCHEMA);
    expect(errors).toEqual([]);
  });

  it("learns from the next Ask what it does not say of the rule: a busy client stays claimed", async () => {
    const owner = await ownerWith({ [ROW]: firstRow() });
    const answer = await send(owner, { source: "b.1", rule: { ...policy, threshold: 2 }, want: [1] });
    expect(answer.askFirstMs).toBeGreaterThan(policy.grid.lengthMs);
  });
});

describe.each<[string, () => unknown]>([
  ["of a schema to come", newerRow],
  ["of a schema to come, without a time", () => packr.pack([99, {}])],
  ["that is cut short", () => firstRow().slice(0, 40)],
  ["of another kind", () => encodeLeaseRequests([askOf()])],
  ["of a message of the release before", () => releaseBefore.asks],
  ["of garbage", () => new Uint8Array([0xc1, 0xff])],
  ["of text", () => "row"],
  ["of a number", () => 7],
  ["of an object", () => ({ length: 2 })],
])("a row %s", (_what, row) => {
  it("leads to a fresh epoch in which isolates report what they spent, with one line in the log", async () => {
    const owner = await ownerWith({ [ROW]: row() });
    expect(await owner.inspect()).toEqual([]);
    const counted = { ...spent(2), confirmed: 2 };
    expect(await send(owner, { epochSeen: 7, ...counted, want: [1] })).toMatchObject({ credit: 3, epoch: 8 });
    expect(await send(owner, { source: "b.1", epochSeen: 6, ...spent(1), want: [1, 1] })).toMatchObject({
      credit: 2,
      retryMs: [expect.any(Number)],
    });
    expect(await owner.inspect()).toMatchObject([{ count: 5, sources: 2 }]);
    expect(errors).toEqual([{ event: "unreadable-row", rule: policy.version }]);
  });

  it("is replaced by the first grant: the owner that comes after forgets nothing", async () => {
    const owner = await ownerWith({ [ROW]: row() });
    await send(owner, { ...spent(2), want: [1] });
    await evictDurableObject(owner);
    expect(await send(owner, { source: "b.1", epochSeen: 1, want: [1, 1, 1] })).toMatchObject({
      credit: 2,
      epoch: 2,
    });
    expect(errors).toHaveLength(1);
  });

  it("is gone in the end, and the storage with it", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const owner = await ownerWith({ [ROW]: row() });
    await runDurableObjectAlarm(owner);
    vi.setSystemTime(Date.now() + 60_000);
    await runDurableObjectAlarm(owner);
    expect(await storedRows(owner)).toEqual([]);
    expect(await runInDurableObject(owner, (_instance, { storage }) => storage.getAlarm())).toBeNull();
  });
});

it("rows take what they are long: storage keeps the whole buffer that bytes are a part of", async () => {
  const owner = newOwner();
  const clients = 100;
  for (let client = 0; client < clients; client += 1)
    await send(owner, { key: client.toString(16).padStart(32, "0"), want: [1] });
  expect(await storedRows(owner)).toHaveLength(clients);
  const stored = await runInDurableObject(owner, (_instance, { storage }) => storage.sql.databaseSize);
  expect(stored).toBeLessThan(clients * 2_000);
});

describe("the alarm", () => {
  it("leaves a row of a schema to come for the code that can read it, until the time it names", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const owner = await ownerWith({ [ROW]: newerRow(), "account:damaged": new Uint8Array([0xc1]) });
    await runDurableObjectAlarm(owner);
    expect(await storedRows(owner)).toEqual([Uint8Array.from(newerRow())]);
    const alarm = await runInDurableObject(owner, (_instance, { storage }) => storage.getAlarm());
    expect(alarm).toBe(Date.now() + 60_000);
    expect(errors).toHaveLength(1);
  });

  it.each([
    ["window", { meter: { window: Number.MAX_SAFE_INTEGER, current: 3, previous: 1 } }],
    ["block", { penaltyUntil: Number.MAX_SAFE_INTEGER }],
  ])(
    "of an object whose row names a %s without end looks again, and does not fail over and over",
    async (_what, part) => {
      vi.useFakeTimers({ toFake: ["Date"] });
      const owner = await ownerWith({ [ROW]: firstRow(part) });
      await runDurableObjectAlarm(owner);
      const alarm = await runInDurableObject(owner, (_instance, { storage }) => storage.getAlarm());
      expect(alarm).toBe(Date.now() + ROW_RETENTION_MAX);
    },
  );

  it("goes by the account in memory once there is one", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const owner = await ownerWith({ [ROW]: newerRow() });
    await send(owner, { want: [1] });
    vi.setSystemTime(Date.now() + 60_000);
    await runDurableObjectAlarm(owner);
    expect(await storedRows(owner)).toHaveLength(1);
  });
});

it("a row that cannot be read does not keep out an isolate that has heard of a higher epoch than the first to ask", async () => {
  const owner = await ownerWith({ [ROW]: newerRow() });
  await send(owner, { epochSeen: 2, ...spent(1), want: [1] });
  const b = { source: "b.1", epochSeen: 9, ...spent(1), want: [1] };
  await expect(send(owner, b)).rejects.toThrow("a newer object owns this key");
  // The first isolate's two, and two of this one.
  expect(await send(env.KEY_OWNER.get(owner.id), b)).toMatchObject({ credit: 2, epoch: 10 });
  expect(await env.KEY_OWNER.get(owner.id).inspect()).toMatchObject([{ count: 4 }]);
});

it("many rows that cannot be read make one line in the log, whatever meets them", async () => {
  const rows = Array.from({ length: 50 }, (_, index) => [`account:${index}.x`, newerRow()] as const);
  const owner = await ownerWith(Object.fromEntries(rows));
  await owner.inspect();
  await runDurableObjectAlarm(owner);
  await send(owner, { want: [1] });
  expect(errors).toHaveLength(1);
});

it("an owner rolled back to older code gets every count back from a Worker that goes on, and holds the limit", async () => {
  const asked = new Set<string>();
  const calls: Promise<unknown>[] = [];
  const KEY_OWNER = {
    getByName: (name: string) => ({
      ask(frame: Uint8Array) {
        asked.add(name);
        const call = env.KEY_OWNER.getByName(name).ask(frame);
        calls.push(call);
        return call;
      },
    }),
  };
  const worker = await freshWorker({ RULES: [ruleOf({ limit: 6, threshold: 2 })], KEY_OWNER });
  const statuses: number[] = [];
  for (let request = 1; request <= 4; request += 1) statuses.push((await worker.fetch("/")).status);
  expect(asked.size).toBe(1);
  // What follows a request in the background would write the row once more.
  await Promise.all(calls);
  for (const name of asked) {
    const owner = env.KEY_OWNER.getByName(name);
    await runInDurableObject(owner, (_instance, { storage }) => {
      const [stored] = Array.from(storage.kv.list({ prefix: "account:" }), ([row]) => row);
      if (stored !== undefined) storage.kv.put(stored, newerRow());
    });
    await evictDurableObject(owner);
  }
  for (let request = 5; request <= 8; request += 1) statuses.push((await worker.fetch("/")).status);
  expect(statuses).toEqual([200, 200, 200, 200, 200, 200, 429, 429]);
  expect(errors).toHaveLength(1);
});

it("a collector rolled back to older code, which knows of accounts alone, keeps what clients used", async () => {
  const collector = env.KEY_OWNER.getByName("usage:a:rows");
  const hour = toEpochHour(epochMs(Date.now()));
  /** When the older alarm would look again; it deletes all if it says nothing. */
  const looksAgainAt = () =>
    runInDurableObject(collector, (_instance, { storage }) => {
      const rows = Array.from(storage.kv.list({ prefix: "account:" }), ([name, row]) => [name, row] as const);
      return new Accounts().sweep(rows, epochMs(Date.now())).nextAt;
    });
  await collector.used(JSON.stringify([{ source: "a", seq: 1, hour, rows: [["a", 7, 0]] }]));
  expect(await looksAgainAt()).toBeGreaterThan(Date.now() + 86_400_000);
  await runDurableObjectAlarm(collector);
  expect(await looksAgainAt()).toBeGreaterThan(Date.now() + 86_400_000);
  expect(await collector.usage({ from: hour, to: hour + 1, by: "hour" })).toEqual([["a", hour, 7, 0, null]]);
});

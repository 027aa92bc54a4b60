/**
 * Rows from other releases, and corrupt rows. The owner keeps working, rebuilds its count from reports, and cleans
 * up.
 */

import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Packr } from "msgpackr/pack";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { toEpochHour } from "../../plugins/usage/logic/parts.ts";
import { ROW_RETENTION_MAX } from "../../shared/owner/row.ts";
import { encodeLeaseRequests } from "../../shared/protocol/lease-codec.ts";
import { SCHEMA } from "../../shared/protocol/schema.ts";
import { epochMs } from "../../shared/time.ts";
import { captureLog, type LogLine } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";
import { createLeaseRequest, policy, reportSpent, requestLease as send } from "./owners.ts";

const { key } = createLeaseRequest();
const ROW = `account:${policy.version}.${key}`;
const packr = new Packr({ useRecords: false });
let errors: LogLine[];
beforeEach(() => {
  errors = captureLog("error");
});

let ownerCount = 0;
const newOwner = () => {
  ownerCount += 1;
  return env.KEY_OWNER.getByName(`rows-${ownerCount}`);
};
type Owner = ReturnType<typeof newOwner>;

/** Returns an evicted owner that has these rows and an alarm. */
async function createOwnerWith(rows: Readonly<Record<string, unknown>>): Promise<Owner> {
  const owner = newOwner();
  await runInDurableObject(owner, async (_instance, { storage }) => {
    for (const [name, row] of Object.entries(rows)) {
      storage.kv.put(name, row);
    }
    await storage.setAlarm(Date.now() + 86_400_000);
  });
  await evictDurableObject(owner);
  return owner;
}

const listRows = (owner: Owner): Promise<unknown[]> =>
  runInDurableObject(owner, (_instance, { storage }) => Array.from(storage.kv.list(), ([, row]) => row));

const getCurrentWindow = (): number => Math.floor(Date.now() / policy.grid.lengthMs);

/** Returns a row of schema 1, which has no threshold in the policy and no bucket in the meter. */
const createSchema1Row = (overrides: object = {}): Uint8Array =>
  packr.pack([
    1,
    {
      key,
      policy,
      claimedBy: "CDG",
      epoch: 7,
      meter: { window: getCurrentWindow(), current: 3, previous: 1 },
      base: 0,
      sources: [["a.1", 4, getCurrentWindow(), 2, 1, Date.now()]],
      penaltyUntil: 0,
      ...overrides,
    },
  ]);
/** Returns a row of a future release, which must be kept for another minute. */
const createFutureRow = (): Uint8Array => packr.pack([99, { everything: "new" }, Date.now() + 60_000]);

describe("a row of schema 1", () => {
  it("keeps its count in the next epoch, and is rewritten in the current schema by the next grant", async () => {
    const owner = await createOwnerWith({ [ROW]: createSchema1Row() });
    expect(await owner.inspect()).toMatchObject([{ count: 3, epoch: 8, claimedBy: "CDG" }]);
    const reply = await send(owner, { source: "b.1", epochSeen: 7, want: [1, 1, 1] });
    expect(reply).toMatchObject({ credit: 2, epoch: 8, retryMs: [expect.any(Number)], remaining: 2 });
    expect(await owner.inspect()).toMatchObject([{ count: 5, epoch: 8 }]);
    const [row] = await listRows(owner);
    expect((row as Uint8Array)[1]).toBe(SCHEMA);
    expect(errors).toEqual([]);
  });

  it("takes the missing threshold from the next lease request, so that a hot key stays claimed", async () => {
    const owner = await createOwnerWith({ [ROW]: createSchema1Row() });
    const reply = await send(owner, { source: "b.1", rule: { ...policy, threshold: 2 }, want: [1] });
    expect(reply.askFirstMs).toBeGreaterThan(policy.grid.lengthMs);
  });
});

it("a balance that has credits and owes some is logged once, and the owner goes on", async () => {
  const period = { start: 0, end: 1e13, limit: 10, logged: 0, counted: 0, leased: 0, own: 0, returnable: 0 };
  const credits = { lots: [{ amount: 5, until: 1e13 }], owed: 1, periods: [{ ...period, paid: [] }] };
  const idempotency = [["credits", JSON.stringify(credits), 0, 0]];
  const row = { key, policy, claimedBy: "", epoch: 1, penaltyUntil: 0, idempotency };
  const owner = await createOwnerWith({ [ROW]: packr.pack([SCHEMA, row]) });

  for (const source of ["a.1", "b.1"]) {
    expect(await send(owner, { source, want: [1] })).toMatchObject({ credit: 1 });
  }
  expect(errors).toEqual([{ event: "broken-invariant", rule: policy.name, invariant: "balance" }]);
});

describe.each<[string, () => unknown]>([
  ["of a future schema", createFutureRow],
  ["of a future schema, without an expiry time", () => packr.pack([99, {}])],
  ["that is truncated", () => createSchema1Row().slice(0, 40)],
  ["that contains a lease request", () => encodeLeaseRequests([createLeaseRequest()])],
  ["that contains a message of another schema", () => packr.pack([2, [createLeaseRequest()]])],
  ["of garbage", () => new Uint8Array([0xc1, 0xff])],
  ["that is a string", () => "row"],
  ["that is a number", () => 7],
  ["that is an object", () => ({ length: 2 })],
])("a row %s", (_what, row) => {
  it("starts a new epoch in which isolates report their usage again, and is logged once", async () => {
    const owner = await createOwnerWith({ [ROW]: row() });
    expect(await owner.inspect()).toEqual([]);
    const counted = { ...reportSpent(2), confirmed: 2 };
    expect(await send(owner, { epochSeen: 7, ...counted, want: [1] })).toMatchObject({ credit: 3, epoch: 8 });
    expect(await send(owner, { source: "b.1", epochSeen: 6, ...reportSpent(1), want: [1, 1] })).toMatchObject(
      {
        credit: 2,
        retryMs: [expect.any(Number)],
      },
    );
    expect(await owner.inspect()).toMatchObject([{ count: 5, sources: 2 }]);
    expect(errors).toEqual([{ event: "unreadable-row", rule: policy.version }]);
  });

  it("is replaced by the first grant, so that the count survives the next eviction", async () => {
    const owner = await createOwnerWith({ [ROW]: row() });
    await send(owner, { ...reportSpent(2), want: [1] });
    await evictDurableObject(owner);
    expect(await send(owner, { source: "b.1", epochSeen: 1, want: [1, 1, 1] })).toMatchObject({
      credit: 2,
      epoch: 2,
    });
    expect(errors).toHaveLength(1);
  });

  it("is eventually deleted, which leaves the storage empty", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const owner = await createOwnerWith({ [ROW]: row() });
    await runDurableObjectAlarm(owner);
    vi.setSystemTime(Date.now() + 60_000);
    await runDurableObjectAlarm(owner);
    expect(await listRows(owner)).toEqual([]);
    expect(await runInDurableObject(owner, (_instance, { storage }) => storage.getAlarm())).toBeNull();
  });
});

it("a row takes only its own size in storage, and not that of its underlying buffer", async () => {
  const owner = newOwner();
  const clients = 100;
  const keys = Array.from({ length: clients }, (_, client) => client.toString(16).padStart(32, "0"));
  await Promise.all(keys.map((key) => send(owner, { key, want: [1] })));
  expect(await listRows(owner)).toHaveLength(clients);
  const stored = await runInDurableObject(owner, (_instance, { storage }) => storage.sql.databaseSize);
  expect(stored).toBeLessThan(clients * 2_000);
});

describe("the alarm", () => {
  it("keeps a row of a future schema until its expiry time, and deletes a corrupt row", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const owner = await createOwnerWith({
      [ROW]: createFutureRow(),
      "account:damaged": new Uint8Array([0xc1]),
    });
    await runDurableObjectAlarm(owner);
    expect(await listRows(owner)).toEqual([Uint8Array.from(createFutureRow())]);
    const alarm = await runInDurableObject(owner, (_instance, { storage }) => storage.getAlarm());
    expect(alarm).toBe(Date.now() + 60_000);
    expect(errors).toHaveLength(1);
  });

  it.each([
    ["window", { meter: { window: Number.MAX_SAFE_INTEGER, current: 3, previous: 1 } }],
    ["block", { penaltyUntil: Number.MAX_SAFE_INTEGER }],
  ])("is rescheduled within ROW_RETENTION_MAX if a row's %s never ends", async (_what, overrides) => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const owner = await createOwnerWith({ [ROW]: createSchema1Row(overrides) });
    await runDurableObjectAlarm(owner);
    const alarm = await runInDurableObject(owner, (_instance, { storage }) => storage.getAlarm());
    expect(alarm).toBe(Date.now() + ROW_RETENTION_MAX);
  });

  it("does not delete an unreadable row that a new account has replaced", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const owner = await createOwnerWith({ [ROW]: createFutureRow() });
    await send(owner, { want: [1] });
    vi.setSystemTime(Date.now() + 60_000);
    await runDurableObjectAlarm(owner);
    expect(await listRows(owner)).toHaveLength(1);
  });
});

it("after an unreadable row, an isolate that has seen a higher epoch than the first caller still gets a lease", async () => {
  const owner = await createOwnerWith({ [ROW]: createFutureRow() });
  await send(owner, { epochSeen: 2, ...reportSpent(1), want: [1] });
  const b = { source: "b.1", epochSeen: 9, ...reportSpent(1), want: [1] };
  await expect(send(owner, b)).rejects.toThrow("a newer object owns this key");
  // The count is 2 from each isolate.
  expect(await send(env.KEY_OWNER.get(owner.id), b)).toMatchObject({ credit: 2, epoch: 10 });
  expect(await env.KEY_OWNER.get(owner.id).inspect()).toMatchObject([{ count: 4 }]);
});

it("many unreadable rows are logged only once, by inspect, the alarm and lease requests together", async () => {
  const rows = Array.from({ length: 50 }, (_, index) => [`account:${index}.x`, createFutureRow()] as const);
  const owner = await createOwnerWith(Object.fromEntries(rows));
  await owner.inspect();
  await runDurableObjectAlarm(owner);
  await send(owner, { want: [1] });
  expect(errors).toHaveLength(1);
});

it("an owner that finds a row of a future release recovers its count from a running isolate, and enforces the limit", async () => {
  const ownerNames = new Set<string>();
  const calls: Promise<unknown>[] = [];
  const KEY_OWNER = {
    getByName: (name: string) => ({
      ask(frame: Uint8Array) {
        ownerNames.add(name);
        const call = env.KEY_OWNER.getByName(name).ask(frame);
        calls.push(call);
        return call;
      },
    }),
  };
  const worker = await freshWorker({
    RULES: { test: createRule({ limit: 6, threshold: 2, grace: 0 }) },
    KEY_OWNER,
  });
  const statuses: number[] = [];
  for (let request = 1; request <= 4; request += 1) {
    statuses.push((await worker.fetch("/")).status);
  }
  expect(ownerNames.size).toBe(1);
  // Background lease requests would otherwise overwrite the row again.
  await Promise.all(calls);
  for (const name of ownerNames) {
    const owner = env.KEY_OWNER.getByName(name);
    await runInDurableObject(owner, (_instance, { storage }) => {
      const [stored] = Array.from(storage.kv.list({ prefix: "account:" }), ([row]) => row);
      if (stored !== undefined) {
        storage.kv.put(stored, createFutureRow());
      }
    });
    await evictDurableObject(owner);
  }
  for (let request = 5; request <= 8; request += 1) {
    statuses.push((await worker.fetch("/")).status);
  }
  expect(statuses).toEqual([200, 200, 200, 200, 200, 200, 429, 429]);
  expect(errors).toHaveLength(1);
});

it("a collector keeps its usage data beside the placeholder row that version 0.10.0 stored", async () => {
  const collector = env.KEY_OWNER.getByName("usage:a:rows");
  const hour = toEpochHour(epochMs(Date.now()));
  await collector.used(JSON.stringify([{ source: "a", seq: 1, hour, rows: [["a", 7, 0]] }]));
  await runInDurableObject(collector, (_instance, { storage }) =>
    storage.kv.put("account:usage", packr.pack([2 ** 31 - 1, null, Date.now() + ROW_RETENTION_MAX])),
  );
  await evictDurableObject(collector);

  expect(await runDurableObjectAlarm(collector)).toBe(true);
  expect((await collector.usage({ from: hour, to: hour + 1, by: "hour" })).rows).toEqual([
    ["a", hour, 7, 0, null, undefined],
  ]);
  expect(errors).toEqual([]);
});

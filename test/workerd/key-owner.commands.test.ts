/** Commands to a real owner. An acknowledged command survives a restart, and its row is deleted when it expires. */
import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import type { KeyOwner } from "../../presets/objects.ts";
import { RegionHub } from "../../presets/objects.ts";
import { BLOCK_TTL } from "../../shared/isolate/bans/blocks.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { encode } from "../../shared/protocol/codec.ts";
import {
  type CommandAction,
  type CommandReply,
  type CommandResult,
  decodeCommandReply,
  encodeCommand,
  SLOT_WAIT_MAX,
} from "../../shared/protocol/commands.ts";
import { SCHEMA, SCHEMA_MIN } from "../../shared/protocol/schema.ts";
import { durationMs, epochMs } from "../../shared/time.ts";
import { createCall } from "../unit/support/lease-request-fixtures.ts";
import { createLeaseRequest, newOwner, type Owner, policy, requestLease } from "./owners.ts";

const { key } = createLeaseRequest();
const MINUTE_MS = 60_000;
const soon = () => epochMs(Date.now() + MINUTE_MS);
const encodeAction = (action: CommandAction) =>
  encodeCommand({ rule: policy, key, action, call: createCall(Date.now()) });

async function sendCommand(owner: Owner, action: CommandAction): Promise<CommandReply> {
  const reply = decodeCommandReply(await owner.command(encodeAction(action)));
  if (!reply.ok) {
    throw new Error(`no reply: ${JSON.stringify(reply)}`);
  }
  return reply.value;
}
/** Sends a command, and throws unless it succeeds. */
async function applyCommand(owner: Owner, action: CommandAction): Promise<CommandResult> {
  const reply = await sendCommand(owner, action);
  if (!("result" in reply)) {
    throw new Error(reply.error);
  }
  return reply.result;
}
const countRows = (owner: Owner): Promise<number> =>
  runInDurableObject(owner, (_instance, state) => [...state.storage.kv.list()].length);

/** The ways in which an object can restart between two calls. */
const restarts: readonly [string, (owner: Owner) => Promise<Owner>][] = [
  [
    "evicted",
    async (owner) => {
      await evictDurableObject(owner);
      return owner;
    },
  ],
  [
    "aborted",
    async (owner) => {
      const { id } = owner;
      // A lease request with a newer epoch makes the object abort.
      await expect(requestLease(owner, { source: "z.1", epochSeen: 99 })).rejects.toThrow("newer");
      return env.KEY_OWNER.get(id);
    },
  ],
];

describe("the reply to a command that lifts a block states when all isolates will have applied it", () => {
  it.each(["unblock", "reset"] as const)(
    "%s: immediately, or after cached blocks expire if the hubs are unreachable",
    async (kind) => {
      const owner = newOwner();
      // The first command starts the hubs.
      await applyCommand(owner, { kind });
      const { everywhereBy } = await applyCommand(owner, { kind });
      expect(everywhereBy).toBeLessThanOrEqual(Date.now());
      const before = Date.now();
      const announce = vi.spyOn(RegionHub.prototype, "announce").mockRejectedValue(new Error("unreachable"));
      const late = await applyCommand(owner, { kind });
      expect(announce).toHaveBeenCalled();
      expect(late.everywhereBy).toBeGreaterThanOrEqual(before + BLOCK_TTL);
    },
  );
});

it("peek counts the lease of an isolate that has been silent for a minute, and does not respond", async () => {
  const owner = newOwner();
  const rule = { ...policy, limit: 1_000, lease: 0.1 };
  const { credit } = await requestLease(owner, { rule, want: [1], refill: true, leaseMax: 32 });
  const peek = async () =>
    decodeCommandReply(
      await owner.command(
        encodeCommand({ rule, key, action: { kind: "peek", cost: 1 }, call: createCall(Date.now()) }),
      ),
    );
  expect(credit).toBeGreaterThan(1);
  expect(await peek()).toMatchObject({ value: { result: { count: 1 } } });
  const { now } = Date;
  vi.spyOn(Date, "now").mockImplementation(() => now() + MINUTE_MS);
  expect(await peek()).toMatchObject({ value: { result: { count: credit } } });
});

describe.each(restarts)("an object that is %s after a command was acknowledged", (_how, restart) => {
  it("block: grants nothing until the ban ends, although the key had no counter before", async () => {
    const owner = newOwner();
    const until = soon();
    expect(await applyCommand(owner, { kind: "block", until })).toMatchObject({
      epoch: 1,
      blockedUntil: until,
    });
    const restarted = await restart(owner);
    const { barredMs = 0, ...reply } = await requestLease(restarted, { source: "b.1", want: [1] });
    expect(reply).toMatchObject({ epoch: 2, credit: 0, retryMs: [barredMs] });
    expect(Date.now() + barredMs).toBeGreaterThanOrEqual(until);
  });

  it("override: applies the new limit, and reports it", async () => {
    const owner = newOwner();
    const until = soon();
    await applyCommand(owner, { kind: "override", limit: 2, until });
    const restarted = await restart(owner);
    expect(await requestLease(restarted, { want: [1, 1, 1] })).toMatchObject({
      credit: 2,
      limit: 2,
      askFirstMs: expect.any(Number),
    });
    expect(await applyCommand(restarted, { kind: "peek" })).toMatchObject({
      limit: 2,
      override: { limit: 2, until },
    });
  });
});

describe("a command", () => {
  it("is stored before it is acknowledged", async () => {
    const owner = newOwner();
    const sendCommand = await runInDurableObject(owner, async (instance: KeyOwner, state) => {
      const events: string[] = [];
      const put = vi.spyOn(state.storage.kv, "put").mockImplementation(() => void events.push("put"));
      await instance.command(encodeAction({ kind: "block", until: soon() }));
      events.push("acknowledged");
      put.mockRestore();
      return events;
    });
    expect(sendCommand).toEqual(["put", "acknowledged"]);
  });

  it("is not acknowledged when the row cannot be written", async () => {
    await runInDurableObject(newOwner(), async (instance: KeyOwner, state) => {
      vi.spyOn(state.storage.kv, "put").mockImplementationOnce(() => {
        throw new Error("disk full");
      });
      await expect(instance.command(encodeAction({ kind: "reset" }))).rejects.toThrow("disk full");
    });
  });

  it("is announced to every region's hub, which then lists the ban", async () => {
    const until = soon();
    const version = "00000000000000ad";
    await newOwner().command(
      encodeCommand({
        rule: { ...policy, version },
        key,
        action: { kind: "block", until },
        call: createCall(Date.now()),
      }),
    );
    for (const region of REGIONS) {
      const hub = env.REGION_HUB.getByName(region);
      await vi.waitUntil(async () => (await hub.claims([version], 1)).length > 0);
      const [claim, ...others] = await hub.claims([version], 9);
      expect([claim, others]).toEqual([{ key, ruleVersion: version, penaltyUntil: expect.any(Number) }, []]);
      // An announcement carries a duration, so the hub's end time can only be later.
      expect(claim?.penaltyUntil).toBeGreaterThanOrEqual(until);
    }
  });

  it("with an unknown schema or a malformed frame gets an error in the oldest schema, and stores nothing", async () => {
    const owner = newOwner();
    const newer = encodeAction({ kind: "peek" }).slice();
    newer[1] = SCHEMA + 1;
    for (const [frame, error] of [
      [newer, "unknown-schema"],
      [encode({ action: "shout" }), "malformed"],
    ] as const) {
      expect(decodeCommandReply(await owner.command(frame))).toEqual({
        ok: true,
        schema: SCHEMA_MIN,
        value: { error, speaks: SCHEMA },
      });
    }
    expect(await countRows(owner)).toBe(0);
  });

  it("leaves the storage empty after its ban or override has expired", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const rule = { ...policy, grid: { ...policy.grid, lengthMs: durationMs(MINUTE_MS) } };
    const start = 28_333_334 * MINUTE_MS;
    for (const action of [
      { kind: "block", until: epochMs(start + 90_000) },
      { kind: "override", limit: 9, until: epochMs(start + 90_000) },
    ] as const) {
      const owner = newOwner();
      vi.setSystemTime(start);
      await owner.command(encodeCommand({ rule, key, action, call: createCall(Date.now()) }));
      // Isolates cache an announcement for two windows.
      vi.setSystemTime(start + 90_000 + 2 * MINUTE_MS);
      await runDurableObjectAlarm(owner);
      expect(await countRows(owner)).toBe(1);
      vi.setSystemTime(start + 90_000 + 5 * MINUTE_MS);
      await runDurableObjectAlarm(owner);
      await runInDurableObject(owner, async (_instance, state) => {
        expect([...state.storage.kv.list()]).toEqual([]);
        expect(await state.storage.getAlarm()).toBeNull();
      });
    }
  });
});

it("does not queue a ticket again that was settled while its call was waiting for a slot", async () => {
  const owner = newOwner();
  const acquire = (ticket: string, waitMs: number) =>
    applyCommand(owner, {
      kind: "acquire",
      ticket,
      cost: policy.limit,
      holdMs: durationMs(MINUTE_MS),
      waitMs: durationMs(waitMs),
      remainingMs: SLOT_WAIT_MAX,
      waitedMs: durationMs(0),
    });
  const [holder, waiter] = ["00000000000000aa", "00000000000000bb"];
  expect((await acquire(holder, 0)).turn).toEqual({ state: "held" });
  const waiting = acquire(waiter, 3_000);
  // Calls to one object arrive in order, and each of these waits for the writes before it.
  await applyCommand(owner, { kind: "peek" });
  await applyCommand(owner, { kind: "settle", ticket: waiter, cost: 0 });
  await applyCommand(owner, { kind: "settle", ticket: holder, cost: 0 });
  expect((await waiting).turn?.state).toBe("waits");
  expect(await applyCommand(owner, { kind: "peek" })).toMatchObject({ count: 0 });
});

describe("just as a caller starts to wait for a slot", () => {
  const [holder, waiter] = ["00000000000000aa", "00000000000000bb"];
  const minute = durationMs(MINUTE_MS);
  const acquire = {
    kind: "acquire",
    cost: policy.limit,
    waitedMs: durationMs(0),
    waitMs: minute,
    remainingMs: SLOT_WAIT_MAX,
    holdMs: minute,
  } as const;

  it("a grant reaches the caller", async () => {
    await runInDurableObject(newOwner(), async (instance: KeyOwner, { storage }) => {
      const send = (action: CommandAction) => instance.command(encodeAction(action));
      await send({ ...acquire, ticket: holder });
      const reply = send({ ...acquire, ticket: waiter });
      await send({ kind: "settle", ticket: holder, cost: 0 });
      await storage.sync();
      // This ends the call if it has missed its grant.
      await send({ kind: "settle", ticket: waiter, cost: 0 });
      expect(decodeCommandReply(await reply)).toMatchObject({
        value: { result: { turn: { state: "held" } } },
      });
    });
  });

  it("a ticket that is settled takes no slot", async () => {
    await runInDurableObject(newOwner(), async (instance: KeyOwner) => {
      const send = (action: CommandAction) => instance.command(encodeAction(action));
      await send({ ...acquire, ticket: holder });
      const reply = send({ ...acquire, ticket: waiter, waitMs: durationMs(1_000) });
      await send({ kind: "settle", ticket: waiter, cost: 0 });
      await send({ kind: "settle", ticket: holder, cost: 0 });
      expect(decodeCommandReply(await reply)).toMatchObject({
        value: { result: { turn: { state: "waits" } } },
      });
      expect(decodeCommandReply(await send({ kind: "peek" }))).toMatchObject({
        value: { result: { count: 0 } },
      });
    });
  });
});

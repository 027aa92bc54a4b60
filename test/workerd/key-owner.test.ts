import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import type { KeyOwner } from "../../presets/objects.ts";
import { HIGH_LOAD_PER_SECOND } from "../../shared/owner/load.ts";
import { decodeEnvelope, encodeEnvelope } from "../../shared/protocol/codec.ts";
import { decodeReply } from "../../shared/protocol/lease-codec.ts";
import { LEASE_SCHEMA, PLAN_WINDOWS_SCHEMA, SCHEMA_MIN } from "../../shared/protocol/schema.ts";
import { durationMs } from "../../shared/time.ts";
import {
  createLeaseRequest,
  encodeFrame,
  newOwner,
  type Owner,
  policy,
  reportSpent,
  requestLease,
} from "./owners.ts";

describe("KeyOwner", () => {
  it("remembers its grants after an eviction, and increments its epoch", async () => {
    const owner = newOwner();
    const before = await requestLease(owner, { want: [1, 1, 1] });
    // Only the stored row survives the eviction.
    await evictDurableObject(owner);
    const after = await requestLease(owner, { source: "b.1", epochSeen: 1, want: [1, 1, 1] });
    expect(before).toMatchObject({ epoch: 1, credit: 3 });
    expect(after).toMatchObject({ epoch: 2, credit: 2 });
  });

  it("leases a part of a token bucket, and still counts it after an eviction", async () => {
    const owner = newOwner();
    const rule = { ...policy, algorithm: "token-bucket", limit: 640, burst: 64, lease: 0.5 } as const;
    expect(await requestLease(owner, { rule, refill: true })).toMatchObject({ credit: 2 });
    await evictDurableObject(owner);
    expect(await requestLease(owner, { rule, source: "b.1", want: [62, 1] })).toMatchObject({ credit: 62 });
  });

  it("writes the row before it grants a lease, and writes nothing for a rejection", async () => {
    const owner = newOwner();
    const puts = await runInDurableObject(owner, async (instance: KeyOwner, state) => {
      const put = vi.spyOn(state.storage.kv, "put");
      const order: string[] = [];
      put.mockImplementation(() => void order.push("put"));
      await instance.ask(encodeFrame({ want: [1, 1, 1, 1, 1] }));
      order.push("granted");
      await instance.ask(encodeFrame({ seq: 2, ...reportSpent(5) }));
      order.push("reported");
      await instance.ask(encodeFrame({ seq: 3, ...reportSpent(5), want: [1] }));
      order.push("denied");
      put.mockRestore();
      return order;
    });
    expect(puts).toEqual(["put", "granted", "put", "reported", "denied"]);
  });

  it("tells isolates in their fallback which share of a client's requests fits", async () => {
    vi.useFakeTimers({ toFake: ["Date"], now: Math.ceil(Date.now() / 1_000) * 1_000 });
    onTestFinished(() => void vi.useRealTimers());
    const owner = newOwner();
    const rule = { ...policy, limit: 20, grid: { ...policy.grid, lengthMs: durationMs(1_000) } };
    // Eight isolates reject ten requests per second each.
    for (const seq of [1, 2]) {
      for (const name of "abcdefgh") {
        await requestLease(owner, { source: `${name}.1`, rule, seq, fallback: [0, 20 * seq] });
      }
      vi.setSystemTime(Date.now() + 2_000);
    }
    expect((await requestLease(owner, { source: "new.1", rule })).share).toBeCloseTo(20 / 80);
  });

  describe("under high load", () => {
    /**
     * Puts the owner under high load, and then sends concurrent lease requests for one client from several isolates.
     */
    const sendBurst = (instance: KeyOwner, isolates: number): Promise<PromiseSettledResult<Uint8Array>[]> => {
      // On a slow machine, the load would decay while the owner handles the first frame.
      vi.spyOn(Date, "now").mockReturnValue(Date.now());
      const others = Array.from({ length: 2 * HIGH_LOAD_PER_SECOND }, (_, at) => ({
        source: "a.1",
        seq: at + 1,
      }));
      const first = instance.ask(encodeFrame(...others));
      const frames = Array.from({ length: isolates }, (_, at) =>
        encodeFrame({ source: `b${at}.1`, want: [1] }),
      );
      return Promise.allSettled([first, ...frames.map((frame) => instance.ask(frame))]);
    };

    it("writes one row for concurrent lease requests before it replies, and grants no more than the limit", async () => {
      const [credits, puts] = await runInDurableObject(newOwner(), async (instance: KeyOwner, state) => {
        const put = vi.spyOn(state.storage.kv, "put");
        const [, ...replies] = await sendBurst(instance, 8);
        const { length } = put.mock.calls;
        put.mockRestore();
        const getGranted = (reply: PromiseSettledResult<Uint8Array>): number => {
          if (reply.status === "rejected") {
            throw reply.reason;
          }
          const read = decodeReply(reply.value, [createLeaseRequest()]);
          const [first] = read.ok ? read.replies : [];
          return first?.kind === "granted" ? first.credit : Number.NaN;
        };
        return [replies.map(getGranted), length] as const;
      });
      expect(credits).toEqual([1, 1, 1, 1, 1, 0, 0, 0]);
      // One write for the first isolate, and one for all others.
      expect(puts).toBe(2);
    });

    it("fails all concurrent lease requests if their row cannot be written", async () => {
      const replies = await runInDurableObject(newOwner(), async (instance: KeyOwner, state) => {
        const put = vi.spyOn(state.storage.kv, "put");
        put
          .mockImplementationOnce(() => undefined)
          .mockImplementation(() => {
            throw new Error("disk full");
          });
        const settled = await sendBurst(instance, 3);
        put.mockRestore();
        return settled.map(({ status }) => status);
      });
      expect(replies).toEqual(["fulfilled", "rejected", "rejected", "rejected"]);
    });
  });

  it("fails a lease request if the row cannot be written", async () => {
    const owner = newOwner();
    await runInDurableObject(owner, async (instance: KeyOwner, state) => {
      vi.spyOn(state.storage.kv, "put").mockImplementationOnce(() => {
        throw new Error("disk full");
      });
      await expect(instance.ask(encodeFrame({ want: [1] }))).rejects.toThrow("disk full");
    });
  });

  it("replies to a frame of an unknown schema with the schema that it supports", async () => {
    const owner = newOwner();
    const newer = encodeFrame({}).slice();
    newer[1] = PLAN_WINDOWS_SCHEMA + 1;
    expect(decodeEnvelope(await owner.ask(newer))).toMatchObject({
      schema: SCHEMA_MIN,
      value: { error: "unknown-schema", speaks: LEASE_SCHEMA },
    });
  });

  it.each([
    ["garbage", new Uint8Array([0xc1, 0xff, 0x00])],
    ["an empty frame", new Uint8Array()],
    ["a negative count", encodeEnvelope(LEASE_SCHEMA, [{ ...createLeaseRequest(), spent: -1 }])],
    ["a truncated frame", encodeFrame({}).slice(0, 20)],
  ])("replies to %s with `malformed`, and counts nothing", async (_what, frame) => {
    const owner = newOwner();
    expect(decodeReply(await owner.ask(frame), [createLeaseRequest()])).toMatchObject({ error: "malformed" });
    expect(await owner.inspect()).toEqual([]);
  });

  it("deletes its storage only after no isolate can still have the claim cached", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const minute = { ...policy, grid: { ...policy.grid, lengthMs: durationMs(60_000) } };
    const owner = newOwner();
    const start = Date.now();
    await requestLease(owner, { rule: minute, want: [1] });
    // A claim lasts for two windows, and isolates cache it for two more.
    vi.setSystemTime(start + 4 * 60_000);
    await runDurableObjectAlarm(owner);
    expect(await countRows(owner)).toBe(1);
    vi.setSystemTime(start + 5 * 60_000);
    await runDurableObjectAlarm(owner);
    expect(await countRows(owner)).toBe(0);
    const alarm = await runInDurableObject(owner, (_instance, state) => state.storage.getAlarm());
    expect(alarm).toBeNull();
  });
});

const countRows = (owner: Owner): Promise<number> =>
  runInDurableObject(owner, (_instance, state) => [...state.storage.kv.list()].length);

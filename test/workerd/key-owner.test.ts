import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { describe, expect, it, vi } from "vitest";
import type { KeyOwner } from "../../presets/objects.ts";
import { HIGH_LOAD_PER_SECOND } from "../../shared/owner/load.ts";
import { decodeEnvelope, encodeEnvelope } from "../../shared/protocol/codec.ts";
import { decodeReply } from "../../shared/protocol/lease-codec.ts";
import { LEASE_SCHEMA, SCHEMA_MIN } from "../../shared/protocol/schema.ts";
import { durationMs } from "../../shared/time.ts";
import { ask, askOf, frameOf, newOwner, type Owner, policy, spent } from "./owners.ts";

describe("KeyOwner", () => {
  it("forgets no credit when it is evicted: storage wins over memory, and the epoch rises", async () => {
    const owner = newOwner();
    const before = await ask(owner, { want: [1, 1, 1] });
    // Whatever memory holds beyond the row must not survive.
    await evictDurableObject(owner);
    const after = await ask(owner, { source: "b.1", epochSeen: 1, want: [1, 1, 1] });
    expect(before).toMatchObject({ epoch: 1, credit: 3 });
    expect(after).toMatchObject({ epoch: 2, credit: 2 });
  });

  it("writes the row before credit leaves, and nothing for a denial", async () => {
    const owner = newOwner();
    const puts = await runInDurableObject(owner, async (instance: KeyOwner, state) => {
      const put = vi.spyOn(state.storage.kv, "put");
      const order: string[] = [];
      put.mockImplementation(() => void order.push("put"));
      await instance.ask(frameOf({ want: [1, 1, 1, 1, 1] }));
      order.push("granted");
      await instance.ask(frameOf({ seq: 2, ...spent(5) }));
      order.push("told");
      await instance.ask(frameOf({ seq: 3, ...spent(5), want: [1] }));
      order.push("denied");
      put.mockRestore();
      return order;
    });
    expect(puts).toEqual(["put", "granted", "put", "told", "denied"]);
  });

  describe("that has much to do", () => {
    /** Asks of one client by so many isolates that come at once, behind more than an owner gets that has time. */
    const rush = (instance: KeyOwner, isolates: number): Promise<PromiseSettledResult<Uint8Array>[]> => {
      const others = Array.from({ length: 2 * HIGH_LOAD_PER_SECOND }, (_, at) => ({
        source: "a.1",
        seq: at + 1,
      }));
      const first = instance.ask(frameOf(...others));
      const asks = Array.from({ length: isolates }, (_, at) => frameOf({ source: `b${at}.1`, want: [1] }));
      return Promise.allSettled([first, ...asks.map((frame) => instance.ask(frame))]);
    };

    it("writes once for all that ask at once, before any of them is answered, and grants no more than the limit", async () => {
      const [credits, puts] = await runInDurableObject(newOwner(), async (instance: KeyOwner, state) => {
        const put = vi.spyOn(state.storage.kv, "put");
        const [, ...replies] = await rush(instance, 8);
        const { length } = put.mock.calls;
        put.mockRestore();
        const creditOf = (reply: PromiseSettledResult<Uint8Array>): number => {
          if (reply.status === "rejected") throw reply.reason;
          const read = decodeReply(reply.value, [askOf()]);
          const [answer] = read.ok ? read.replies : [];
          return answer?.kind === "granted" ? answer.credit : Number.NaN;
        };
        return [replies.map(creditOf), length] as const;
      });
      expect(credits).toEqual([1, 1, 1, 1, 1, 0, 0, 0]);
      // One for the isolate that came first.
      expect(puts).toBe(2);
    });

    it("answers none of them when their row cannot be written", async () => {
      const replies = await runInDurableObject(newOwner(), async (instance: KeyOwner, state) => {
        const put = vi.spyOn(state.storage.kv, "put");
        put
          .mockImplementationOnce(() => undefined)
          .mockImplementation(() => {
            throw new Error("no room");
          });
        const settled = await rush(instance, 3);
        put.mockRestore();
        return settled.map(({ status }) => status);
      });
      expect(replies).toEqual(["fulfilled", "rejected", "rejected", "rejected"]);
    });
  });

  it("lets no answer leave when the row cannot be written", async () => {
    const owner = newOwner();
    await runInDurableObject(owner, async (instance: KeyOwner, state) => {
      vi.spyOn(state.storage.kv, "put").mockImplementationOnce(() => {
        throw new Error("disk full");
      });
      await expect(instance.ask(frameOf({ want: [1] }))).rejects.toThrow("disk full");
    });
  });

  it("answers a frame of an unknown schema with the schema it speaks", async () => {
    const owner = newOwner();
    const newer = frameOf({}).slice();
    newer[1] = LEASE_SCHEMA + 1;
    expect(decodeEnvelope(await owner.ask(newer))).toMatchObject({
      schema: SCHEMA_MIN,
      value: { error: "unknown-schema", speaks: LEASE_SCHEMA },
    });
  });

  it.each([
    ["garbage", new Uint8Array([0xc1, 0xff, 0x00])],
    ["nothing", new Uint8Array()],
    ["a negative count", encodeEnvelope(LEASE_SCHEMA, [{ ...askOf(), spent: -1 }])],
    ["a truncated frame", frameOf({}).slice(0, 20)],
  ])("answers %s with `malformed` and counts nothing", async (_what, frame) => {
    const owner = newOwner();
    expect(decodeReply(await owner.ask(frame), [askOf()])).toMatchObject({ error: "malformed" });
    expect(await owner.inspect()).toEqual([]);
  });

  it("deletes everything when nobody remembers the client any more, and not before", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const minute = { ...policy, grid: { ...policy.grid, lengthMs: durationMs(60_000) } };
    const owner = newOwner();
    const start = Date.now();
    await ask(owner, { rule: minute, want: [1] });
    // Isolates hear that it is claimed for two windows, and remember that for two more.
    vi.setSystemTime(start + 4 * 60_000);
    await runDurableObjectAlarm(owner);
    expect(await rows(owner)).toBe(1);
    vi.setSystemTime(start + 5 * 60_000);
    await runDurableObjectAlarm(owner);
    expect(await rows(owner)).toBe(0);
    const alarm = await runInDurableObject(owner, (_instance, state) => state.storage.getAlarm());
    expect(alarm).toBeNull();
  });
});

const rows = (owner: Owner): Promise<number> =>
  runInDurableObject(owner, (_instance, state) => [...state.storage.kv.list()].length);

/** Commands over the real object: what was acknowledged outlives it, and nothing is left in the end. */
import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import type { KeyOwner } from "../../presets/objects.ts";
import { RegionHub } from "../../presets/objects.ts";
import { BLOCK_TTL } from "../../shared/isolate/blocks.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { encode } from "../../shared/protocol/codec.ts";
import {
  type CommandAction,
  type CommandReply,
  type CommandResult,
  decodeCommandReply,
  encodeCommand,
} from "../../shared/protocol/commands.ts";
import { SCHEMA, SCHEMA_MIN } from "../../shared/protocol/schema.ts";
import { durationMs, epochMs } from "../../shared/time.ts";
import { ask, askOf, newOwner, type Owner, policy } from "./owners.ts";

const { key } = askOf();
const MINUTE_MS = 60_000;
const soon = () => epochMs(Date.now() + MINUTE_MS);
const frameOf = (action: CommandAction) => encodeCommand({ rule: policy, key, action });

async function order(owner: Owner, action: CommandAction): Promise<CommandReply> {
  const reply = decodeCommandReply(await owner.command(frameOf(action)));
  if (!reply.ok) throw new Error(`no reply: ${JSON.stringify(reply)}`);
  return reply.value;
}
/** Gives a command that is carried out. */
async function done(owner: Owner, action: CommandAction): Promise<CommandResult> {
  const reply = await order(owner, action);
  if (!("result" in reply)) throw new Error(reply.error);
  return reply.result;
}
const rows = (owner: Owner): Promise<number> =>
  runInDurableObject(owner, (_instance, state) => [...state.storage.kv.list()].length);

/** What may happen to an object between two calls. */
const endings: readonly [string, (owner: Owner) => Promise<Owner>][] = [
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
      // An Ask that has heard of a newer epoch ends it in the middle of its work.
      await expect(ask(owner, { source: "z.1", epochSeen: 99 })).rejects.toThrow("newer");
      return env.KEY_OWNER.get(id);
    },
  ],
];

describe("whoever lets a client in is told when that holds everywhere", () => {
  it.each(["unblock", "reset"] as const)(
    "%s: by now, or once nobody believes a block any more",
    async (kind) => {
      const owner = newOwner();
      // Its hubs have yet to start.
      await done(owner, { kind });
      const { everywhereBy } = await done(owner, { kind });
      expect(everywhereBy).toBeLessThanOrEqual(Date.now());
      const before = Date.now();
      const announce = vi.spyOn(RegionHub.prototype, "announce").mockRejectedValue(new Error("out of reach"));
      const late = await done(owner, { kind });
      expect(announce).toHaveBeenCalled();
      expect(late.everywhereBy).toBeGreaterThanOrEqual(before + BLOCK_TTL);
    },
  );
});

describe.each(endings)("an object that is %s after a command was acknowledged", (_how, end) => {
  it("block: grants nothing until then, though nobody had asked for the key", async () => {
    const owner = newOwner();
    const until = soon();
    expect(await done(owner, { kind: "block", until })).toMatchObject({ epoch: 1, blockedUntil: until });
    const back = await end(owner);
    const { barredMs = 0, ...answer } = await ask(back, { source: "b.1", want: [1] });
    expect(answer).toMatchObject({ epoch: 2, credit: 0, retryMs: [barredMs] });
    expect(Date.now() + barredMs).toBeGreaterThanOrEqual(until);
  });

  it("override: counts to the other limit, and says so", async () => {
    const owner = newOwner();
    const until = soon();
    await done(owner, { kind: "override", limit: 2, until });
    const back = await end(owner);
    expect(await ask(back, { want: [1, 1, 1] })).toMatchObject({
      credit: 2,
      limit: 2,
      askFirstMs: expect.any(Number),
    });
    expect(await done(back, { kind: "peek" })).toMatchObject({ limit: 2, override: { limit: 2, until } });
  });
});

describe("a command", () => {
  it("is in the row before it is acknowledged", async () => {
    const owner = newOwner();
    const order = await runInDurableObject(owner, async (instance: KeyOwner, state) => {
      const seen: string[] = [];
      const put = vi.spyOn(state.storage.kv, "put").mockImplementation(() => void seen.push("put"));
      await instance.command(frameOf({ kind: "block", until: soon() }));
      seen.push("acknowledged");
      put.mockRestore();
      return seen;
    });
    expect(order).toEqual(["put", "acknowledged"]);
  });

  it("is not acknowledged when the row cannot be written", async () => {
    await runInDurableObject(newOwner(), async (instance: KeyOwner, state) => {
      vi.spyOn(state.storage.kv, "put").mockImplementationOnce(() => {
        throw new Error("disk full");
      });
      await expect(instance.command(frameOf({ kind: "reset" }))).rejects.toThrow("disk full");
    });
  });

  it("is announced to every region's hub, which shows what it bars", async () => {
    const until = soon();
    const version = "00000000000000ad";
    await newOwner().command(
      encodeCommand({ rule: { ...policy, version }, key, action: { kind: "block", until } }),
    );
    for (const region of REGIONS) {
      const hub = env.REGION_HUB.getByName(region);
      await vi.waitUntil(async () => (await hub.claims([version], 1)).length > 0);
      const [claim, ...others] = await hub.claims([version], 9);
      expect([claim, others]).toEqual([{ key, ruleVersion: version, penaltyUntil: expect.any(Number) }, []]);
      // A hub is told for how long, so it says no earlier time.
      expect(claim?.penaltyUntil).toBeGreaterThanOrEqual(until);
    }
  });

  it("of another schema, or that is none, is answered in the one that everybody reads", async () => {
    const owner = newOwner();
    const newer = frameOf({ kind: "peek" }).slice();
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
    expect(await rows(owner)).toBe(0);
  });

  it("leaves nothing: when a block or an override has ended, the storage is empty again", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const rule = { ...policy, grid: { ...policy.grid, lengthMs: durationMs(MINUTE_MS) } };
    const start = 28_333_334 * MINUTE_MS;
    for (const action of [
      { kind: "block", until: epochMs(start + 90_000) },
      { kind: "override", limit: 9, until: epochMs(start + 90_000) },
    ] as const) {
      const owner = newOwner();
      vi.setSystemTime(start);
      await owner.command(encodeCommand({ rule, key, action }));
      // Isolates remember what they heard for two windows.
      vi.setSystemTime(start + 90_000 + 2 * MINUTE_MS);
      await runDurableObjectAlarm(owner);
      expect(await rows(owner)).toBe(1);
      vi.setSystemTime(start + 90_000 + 5 * MINUTE_MS);
      await runDurableObjectAlarm(owner);
      await runInDurableObject(owner, async (_instance, state) => {
        expect([...state.storage.kv.list()]).toEqual([]);
        expect(await state.storage.getAlarm()).toBeNull();
      });
    }
  });
});

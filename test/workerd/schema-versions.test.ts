/**
 * Workers, owners and hubs of different releases refuse the messages that they cannot decode, without delaying
 * callers.
 */

import { evictDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Packr } from "msgpackr/pack";
import { describe, expect, it, vi } from "vitest";
import { Announcer } from "../../coordinator/announcer.ts";
import type { Env } from "../../platform/env.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { decodeAnnouncements, encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import { encode } from "../../shared/protocol/codec.ts";
import type { Announcement } from "../../shared/protocol/messages.ts";
import { LEASE_SCHEMA, SCHEMA, SCHEMA_MIN } from "../../shared/protocol/schema.ts";
import { durationMs } from "../../shared/time.ts";
import { captureLog, connect } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";
import { createLeaseRequest } from "./owners.ts";

const packr = new Packr({ useRecords: false });
/** Returns the schema version of a frame. */
const getSchema = (frame: Uint8Array): number => frame[1] ?? 0;
const createAnnouncement = (version: number): Announcement => ({
  key: createLeaseRequest().key,
  ruleVersion: createLeaseRequest().rule.version,
  epoch: 1,
  version,
  claimedMs: durationMs(60_000),
  recall: [],
});
const encodeFrame = (version: number): Uint8Array => encodeAnnouncements([createAnnouncement(version)]);
/** Returns announcements in the schema of a future release. */
const encodeFutureFrame = (): Uint8Array => packr.pack([LEASE_SCHEMA + 1, []]);

describe("a Worker whose owners run another release", () => {
  it.each([1, SCHEMA, LEASE_SCHEMA + 1])(
    "with the schema %d applies on_failure after one retry",
    async (speaks) => {
      const warned = captureLog("warn");
      let calls = 0;
      const ask = async (frame: Uint8Array): Promise<Uint8Array> => {
        // If the hub is slow, an empty call wakes the owner first.
        if (frame.length > 0) {
          calls += 1;
        }
        return encode({ error: "unknown-schema", speaks }, SCHEMA_MIN);
      };
      const rules = { test: createRule({ threshold: 1, on_failure: "closed" }) };
      const worker = await freshWorker({ RULES: rules, KEY_OWNER: { getByName: () => ({ ask }) } });
      expect((await worker.fetch("/")).status).toBe(503);
      // The lease request and one retry.
      expect(calls).toBe(2);
      expect(warned.map(({ event }) => event)).toEqual(["unreadable-reply", "degraded-start"]);
    },
  );
});

describe("an owner's announcement", () => {
  /** Creates hubs that reply with `reply()`. `received` counts the calls to one of them. */
  function createHubs(reply: () => number) {
    const received = { calls: 0 };
    const getByName = (region: string) => ({
      async announce(frame: Uint8Array): Promise<number> {
        expect(decodeAnnouncements(frame).ok).toBe(true);
        if (region === REGIONS[0]) {
          received.calls += 1;
        }
        return reply();
      },
    });
    return { received, announcer: new Announcer({ REGION_HUB: { getByName } } as unknown as Env) };
  }

  it.each([
    ["with a lower schema", SCHEMA, false],
    ["of the current release", LEASE_SCHEMA, true],
    ["of a future release", LEASE_SCHEMA + 1, true],
  ])("is sent once to hubs %s", async (_what, speaks, isDelivered) => {
    const { received, announcer } = createHubs(() => speaks);
    expect(await announcer.announce([createAnnouncement(1)])).toBe(isDelivered);
    expect(received.calls).toBe(1);
  });

  it("reaches the other hubs when one cannot be reached", async () => {
    let calls = 0;
    const { announcer } = createHubs(() => {
      calls += 1;
      if (calls === 1) {
        throw new Error("no hub");
      }
      return LEASE_SCHEMA;
    });
    expect(await announcer.announce([createAnnouncement(1)])).toBe(false);
    expect(calls).toBe(REGIONS.length);
  });
});

describe("a hub", () => {
  it("replies to an unreadable announcement with its own schema, and logs that once", async () => {
    const log = vi.spyOn(console, "error").mockImplementation(() => {});
    const hub = env.REGION_HUB.getByName("newer-owners");
    const replies = [await hub.announce(encodeFutureFrame()), await hub.announce(encodeFutureFrame())];
    expect(replies).toEqual([LEASE_SCHEMA, LEASE_SCHEMA]);
    expect(log).toHaveBeenCalledTimes(1);
    expect(await hub.announce(encodeFrame(1))).toBe(LEASE_SCHEMA);
  });

  it.each([`${LEASE_SCHEMA}`, "99"])(
    "keeps sending frames to a subscriber with the schema %s, also after hibernation",
    async (schema) => {
      const hub = env.REGION_HUB.getByName(`watched-${schema}`);
      const path = `/watch?feed=&number=0&schema=${schema}`;
      const { socket, next } = await connect(hub, path, (data) => getSchema(data as Uint8Array));
      const frames = [await next()];
      await hub.announce(encodeFrame(1));
      frames.push(await next());
      await evictDurableObject(hub);
      await hub.announce(encodeFrame(2));
      expect([...frames, await next()]).toEqual([LEASE_SCHEMA, LEASE_SCHEMA, LEASE_SCHEMA]);
      socket.close();
    },
  );

  it.each(["", "1", `${SCHEMA}`, "0", "1.5", "x"])(
    "refuses a subscriber with the schema `%s`, which could not decode any frame",
    async (schema) => {
      const { status, webSocket } = await subscribe(env.REGION_HUB.getByName("watched"), schema);
      expect([status, webSocket]).toEqual([400, null]);
    },
  );
});

const subscribe = (hub: ReturnType<typeof env.REGION_HUB.getByName>, schema: string): Promise<Response> =>
  hub.fetch(`https://hub/watch?feed=&number=0&schema=${schema}`, { headers: { Upgrade: "websocket" } });

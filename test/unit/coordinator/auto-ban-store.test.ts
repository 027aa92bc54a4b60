/** The automatic bans that a hub keeps across hibernation, and the rows that they cost. */

import { describe, expect, it, vi } from "vitest";
import { EXPIRING_KEYS_MAX, WRITE_BURST } from "../../../coordinator/expiring-keys.ts";
import { ListStore } from "../../../coordinator/list-store.ts";
import { MemoryRows } from "../../../loadtest/simulator/rows.ts";
import { retainAnnouncement } from "../../../shared/protocol/announcements.ts";
import { getListTag } from "../../../shared/protocol/manual-state.ts";
import type { Announcement } from "../../../shared/protocol/messages.ts";
import { durationMs } from "../../../shared/time.ts";
import { at, MINUTE, TestOwner } from "../support/test-owner.ts";

const getKey = (client: number): string => client.toString(16).padStart(13, "0").padEnd(32, "0");

/** The announcement of an owner that has just banned a client for a minute. */
const BAN = new TestOwner({ limit: 1, blockForMs: MINUTE }).getAnnouncement({ want: [1, 1] }) as Announcement;

class TestHub {
  readonly kv = new MemoryRows();
  readonly put = vi.spyOn(this.kv, "put");
  store = new ListStore(this, at(0));

  announce(client: number, ms: number, fields: Partial<Announcement> = {}): boolean {
    return this.store.record(retainAnnouncement({ ...BAN, key: getKey(client), ...fields }, at(ms)), at(ms));
  }

  /** Hibernates, and returns the tags that a new isolate receives afterwards. */
  wakeUp(ms: number): readonly number[] {
    this.store = new ListStore(this, at(ms));
    return this.store.getTags("", at(ms))?.tags ?? [];
  }
}

describe("an automatic ban", () => {
  it("is sent as a tag after the hub has lost its feed, until it ends", () => {
    const hub = new TestHub();
    expect(hub.announce(1, 0)).toBe(true);
    expect(hub.store.getTags("", at(0))).toBeUndefined();
    expect(hub.wakeUp(20_000)).toEqual([getListTag(getKey(1))]);
    const { id = "" } = hub.store.getTags("", at(20_000)) ?? {};
    expect(hub.store.getTags(id, at(MINUTE - 1))).toBeUndefined();
    expect(hub.store.getTags(id, at(MINUTE))).toEqual({ id: "", tags: [] });
  });

  it("is written once, however often it is announced", () => {
    const hub = new TestHub();
    hub.announce(1, 0);
    hub.announce(1, 30_100, { barredMs: durationMs(30_000) });
    expect(hub.put).toHaveBeenCalledTimes(1);
  });

  it("is deleted when it is lifted, and by the alarm after its end", () => {
    const hub = new TestHub();
    for (const client of [1, 2]) hub.announce(client, 0);
    hub.announce(1, 1_000, { barredMs: undefined, penalty: undefined });
    expect(hub.wakeUp(20_000)).toEqual([2]);
    expect(hub.store.deleteExpired(at(MINUTE - 1))).toBe(true);
    expect(hub.store.deleteExpired(at(MINUTE))).toBe(false);
    expect([...hub.kv.list({ prefix: "" })]).toEqual([]);
  });

  it("costs no write when it ends, and is deleted when the client is erased afterwards", () => {
    const hub = new TestHub();
    hub.announce(1, 0);
    const ended = { barredMs: undefined, penalty: undefined };
    hub.announce(1, MINUTE + 1, ended);
    expect([...hub.kv.list({ prefix: "" })]).toHaveLength(1);
    hub.announce(1, MINUTE + 2, { ...ended, released: true });
    expect([...hub.kv.list({ prefix: "" })]).toEqual([]);
  });
});

it("writes one row a second in a flood of bans, and keeps the newest", () => {
  const hub = new TestHub();
  const count = 10_000;
  for (let client = 1; client <= count; client += 1) hub.announce(client, client);
  // An isolate that connects saves the rest.
  hub.store.getTags("", at(count + 1_000));
  expect(hub.put.mock.calls.length).toBeLessThanOrEqual(WRITE_BURST + 11);
  const tags = hub.wakeUp(30_000);
  expect([tags.length, tags.at(-1)]).toEqual([EXPIRING_KEYS_MAX, count]);
});

/** An isolate's records stay bounded while clients come and go. */

import { describe, expect, it } from "vitest";
import { ANNOUNCED_RECORDS_MAX, applyAnnouncement } from "../../../../../shared/isolate/announcements.ts";
import type { Client } from "../../../../../shared/isolate/clients/client.ts";
import type { ClientStore } from "../../../../../shared/isolate/clients/clients.ts";
import { WAIT_MAX } from "../../../../../shared/isolate/timeouts.ts";
import { getBacklog } from "../../../../../shared/isolate/view.ts";
import { KeyHasher, parseTag } from "../../../../../shared/keys/key.ts";
import type { EpochMs } from "../../../../../shared/time.ts";
import { ManualWorld, ruleWith } from "../../../support/manual-world.ts";
import { at, MINUTE } from "../../../support/test-owner.ts";

const rule = ruleWith();
const hasher = new KeyHasher(new Uint32Array(8), rule.ruleId);
const getKey = (client: number): string => hasher.hash(`ip=${client}`);

describe("an isolate that receives a claim for a new client every second", () => {
  const announce = (clients: ClientStore, client: number, now: EpochMs): void => {
    const claim = {
      ruleVersion: rule.ruleId,
      epoch: 1,
      version: 1,
      claimedMs: MINUTE,
      askFirstMs: MINUTE,
      recall: [],
    };
    applyAnnouncement(clients, { ...claim, key: getKey(client) }, now, 0);
  };
  const getRecord = (clients: ClientStore, client: number): Client | undefined => {
    const { hi, lo } = parseTag(getKey(client));
    return clients.getRecordAt(clients.table.lookup(hi, lo));
  };
  const createClients = (recordsMax?: number): ClientStore =>
    new ManualWorld({ rules: [rule], sets: 512, ...(recordsMax && { clients: { recordsMax } }) }).node(0)
      .clients;

  it("keeps fewer than twice as many records as are still needed", () => {
    const clients = createClients();
    let max = 0;
    for (let second = 0; second < 3_600; second += 1) {
      announce(clients, second, at(1_000 * second));
      max = Math.max(max, [...clients.records()].length);
    }
    // Each record is needed for three minutes: the claim, and two windows in which the owner may ask for a
    // report. The sweep takes half as long again.
    expect(max).toBeLessThan(2 * 180);
    expect(max).toBeGreaterThanOrEqual(180);
    expect(getRecord(clients, 3_599)).toBeDefined();
  });

  it("opens a bounded number of records in a flood, and still knows every claim", () => {
    const clients = createClients();
    const count = ANNOUNCED_RECORDS_MAX + 100;
    for (let client = 0; client < count; client += 1) {
      announce(clients, client, at(0));
    }
    expect(clients.recordCount).toBe(ANNOUNCED_RECORDS_MAX);
    const { hi, lo } = parseTag(getKey(count - 1));
    expect(clients.isAllowanceSuspended(clients.table.findOrCreate(0, hi, lo, at(0)), at(0))).toBe(true);
  });

  it("keeps the record of a client with a waiting request, however many clients follow", () => {
    const clients = createClients(8);
    announce(clients, 0, at(0));
    const record = getRecord(clients, 0);
    record?.sender.enqueue(1, at(0));
    for (let other = 1; other < 600; other += 1) {
      announce(clients, other, at((other * WAIT_MAX) / 600));
    }
    expect(getRecord(clients, 0)).toBe(record);
    expect(getBacklog(clients, at(WAIT_MAX - 1)).waiting).toBe(1);
  });
});

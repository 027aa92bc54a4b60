/**
 * The bounded pool of client records, to which the entries of a `ClientTable` refer by index. When all records are in
 * use, one without waiting requests is evicted, preferably one that is known only from announcements.
 */

import { assert } from "../../assert.ts";
import { after, durationMs, type EpochMs, later, NEVER } from "../../time.ts";
import type { Client } from "./client.ts";
import type { ClientTable, RecordHooks } from "./client-table.ts";

/**
 * Returns true if the record must not be evicted: requests are waiting for the client's owner, or have
 * reservations in this record.
 */
export const isPinned = ({ sender, lease }: Client, now: EpochMs): boolean =>
  sender.hasWaiters(now) || lease.balance.hasReservations(now);

/**
 * Returns true if a record is no longer needed. The owner may count a lease for two windows, and only this
 * record can report that it was not spent. A record is also needed while its owner is unreachable or a report
 * is due.
 */
const isExpired = (client: Client, now: EpochMs): boolean =>
  after(client.lease.knownUntil(now), durationMs(2 * client.rule.window)) <= now &&
  client.lease.getReportDueAt(now) === NEVER &&
  client.sender.cause === undefined &&
  !isPinned(client, now);

/** The number of records that one eviction examines. */
const EVICTION_TRIES = 64;

export class ClientRecords implements RecordHooks {
  readonly #records: (Client | undefined)[] = [];
  readonly #freeIndexes: number[] = [];
  readonly #recordsMax: number;
  #clockHand = 0;

  constructor(recordsMax: number) {
    this.#recordsMax = recordsMax;
  }

  get size(): number {
    return this.#records.length - this.#freeIndexes.length;
  }

  get(index: number): Client | undefined {
    return this.#records[index];
  }

  /** Returns an unused index, or `undefined` if no record can be freed. Pass it to `set`. */
  allocate(table: ClientTable, now: EpochMs): number | undefined {
    this.#sweep(table, now);
    return (
      this.#freeIndexes.pop() ??
      (this.#records.length < this.#recordsMax ? this.#records.length : this.#evict(table, now))
    );
  }

  set(index: number, client: Client): void {
    this.#records[index] = client;
  }

  *values(): IterableIterator<Client> {
    for (const client of this.#records) {
      if (client !== undefined) {
        yield client;
      }
    }
  }

  isPinned(index: number, now: EpochMs): boolean {
    return isPinned(this.#getLinked(index), now);
  }

  knownUntil(index: number, now: EpochMs): EpochMs {
    const { lease, rule, sender } = this.#getLinked(index);
    // The owner may have granted a lease request that has timed out, and only this record can release that grant.
    const unansweredUntil = sender.call === undefined ? NEVER : after(sender.call.sentAt, rule.window);
    return later(lease.knownUntil(now), unansweredUntil);
  }

  drop(index: number): void {
    this.#getLinked(index).slot = -1;
    this.#records[index] = undefined;
    this.#freeIndexes.push(index);
  }

  moved(index: number, slot: number): void {
    this.#getLinked(index).slot = slot;
  }

  #getLinked(index: number): Client {
    const client = this.#records[index];
    assert(client !== undefined, "a table entry must refer to an existing record");
    return client;
  }

  /** Checks two records for each new one and removes expired ones, so that they do not accumulate. */
  #sweep(table: ClientTable, now: EpochMs): void {
    for (let i = 0; i < 2 && this.#records.length > 0; i += 1) {
      this.#clockHand = (this.#clockHand + 1) % this.#records.length;
      const client = this.#records[this.#clockHand];
      if (client !== undefined && isExpired(client, now)) {
        table.remove(client.slot, now);
      }
    }
  }

  /** Evicts a record that is not pinned, using a rotating hand as in CLOCK page replacement. */
  #evict(table: ClientTable, now: EpochMs): number | undefined {
    let victim: Client | undefined;
    let leased = 0;
    for (let tries = 0; tries < EVICTION_TRIES; tries += 1) {
      this.#clockHand = (this.#clockHand + 1) % this.#records.length;
      const client = this.#records[this.#clockHand];
      if (client === undefined || isPinned(client, now)) {
        continue;
      }
      // An evicted lease counts as spent, so a flood of new keys would take quota from other clients. A record with a
      // lease is therefore evicted only if all examined records have one. A pinned record soon becomes free instead.
      if (client.lease.balance.getLeased(now) > 0 && ++leased < EVICTION_TRIES) {
        continue;
      }
      victim = client;
      // Prefer records known only from announcements. Otherwise a flood of claims elsewhere would evict the
      // state of this isolate's own clients.
      if (client.lease.balance.isAnnouncedOnly(now) || client.lease.knownUntil(now) <= now) {
        break;
      }
    }
    if (victim === undefined) {
      return undefined;
    }
    const { slot, lease } = victim;
    if (lease.balance.isAnnouncedOnly(now)) {
      // Nothing was allowed here, so leave no floor that would reduce the next client's local allowance.
      this.drop(table.getRecordIndex(slot));
      table.link(slot, -1);
    } else {
      table.remove(slot, now);
    }
    return this.#freeIndexes.pop();
  }
}

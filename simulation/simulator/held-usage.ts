/**
 * An owner records the usage of one slow client. Lease requests, replies and snapshots are lost, repeated and delayed, grants stay
 * unused, and a collector restarts. In the end, the usage of the isolates and of each collector must add up to the allowed cost.
 */
import { Collector } from "../../plugins/usage/collector.ts";
import { Handover } from "../../plugins/usage/handover.ts";
import {
  correctGrant,
  createAccountUsage,
  getBook,
  getRecordedCost,
  recordGrant,
  setBook,
} from "../../plugins/usage/logic/account-usage.ts";
import { type Book, confirmDelivery, prepareDelivery } from "../../plugins/usage/logic/book.ts";
import { HOUR_MS } from "../../plugins/usage/logic/parts.ts";
import type { HeldUsage } from "../../plugins/usage/logic/usage-query.ts";
import type { GrantReply, LeaseRequest } from "../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../shared/protocol/policy.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import { drawBelow, type Random } from "../tools/random.ts";
import type { MemoryDatabase } from "./database.ts";

const [RULE, KEY] = ["api", "00000000000000ff"];
const FIRST_HOUR = 476_000;
const STEPS = 60;
const FAULT_RATE = 0.2;

/** Returns a description of the violation, if there is one. */
export function runHeldUsage(random: Random, databases: readonly MemoryDatabase[]): string | undefined {
  const collectors = databases.map((database) => new Collector(database));
  const isolates = ["a.1", "b.1"].map((source) => ({
    source,
    seq: 0,
    handover: new Handover(RULE, KEY, { mayOffer: true }),
  }));
  let usage = createAccountUsage(RULE, KEY, "owner");
  let now: EpochMs = epochMs(FIRST_HOUR * HOUR_MS);
  let [allowed, countedByIsolates] = [0, 0];
  let hasFaults = true;
  const isFault = (): boolean => hasFaults && random() < FAULT_RATE;

  /** @param cost is 0 for a report */
  const sendRequest = (isolate: (typeof isolates)[number], cost: number): void => {
    const { source, handover } = isolate;
    const seq = ++isolate.seq;
    const fields = handover.getFields(seq, cost > 0);
    const request = { source, seq, want: [cost], spent: 0, kept: 0, ...fields } as unknown as LeaseRequest;
    if (!isFault()) {
      if (request.usageKey !== undefined) {
        usage = recordGrant(usage, request, { credit: cost } as GrantReply, {} as RulePolicy, now);
      }
      for (let copies = isFault() ? 2 : 1; copies > 0; copies -= 1) {
        usage = correctGrant(usage, request, now);
      }
      if (!isFault()) {
        handover.onGrant(request, { recorded: getRecordedCost(usage, request) } as GrantReply, now);
      }
    }
    if (cost === 0 || isFault()) {
      return;
    }
    allowed += cost;
    if (!handover.take(cost)) {
      countedByIsolates += cost;
    }
  };

  const toSnapshot = ({ version, state, entries }: Book): HeldUsage => ({
    key: KEY,
    label: null,
    owner: "owner",
    account: "account",
    version,
    at: now,
    isOpen: state !== "closing",
    entries,
  });

  /** The snapshots that have timed out and may still arrive. None of them outlives the next day's delivery. */
  let delayed: HeldUsage[] = [];
  const deliver = (): void => {
    const stored = getBook(usage, RULE);
    if (stored === undefined) {
      return;
    }
    const sent = prepareDelivery(stored, now);
    if (sent.state === "closing") {
      delayed = [];
    }
    usage = setBook(usage, RULE, sent);
    const acks = collectors.map((collector) => {
      if (isFault()) {
        return void delayed.push(toSnapshot(sent));
      }
      collector.ingestHeld(toSnapshot(sent));
      return !isFault();
    });
    // Requests go on during the call.
    if (isFault()) {
      sendRequest(isolates[0] as (typeof isolates)[number], 1);
    }
    if (acks.every(Boolean)) {
      usage = setBook(usage, RULE, confirmDelivery(getBook(usage, RULE) as Book, sent, now));
    }
  };

  for (let step = 0; step < STEPS; step += 1) {
    now = epochMs(now + (random() < 0.5 ? 0 : drawBelow(random, HOUR_MS)));
    sendRequest(isolates[drawBelow(random, 2)] as (typeof isolates)[number], drawBelow(random, 4));
    if (random() < 0.3) {
      deliver();
    }
    const index = drawBelow(random, collectors.length);
    const book = getBook(usage, RULE);
    // A query fetches a snapshot.
    if (book?.state === "open" && random() < 0.2) {
      collectors[index]?.ingestHeld(toSnapshot(book));
    }
    for (const snapshot of isFault() ? delayed.splice(0, 1) : []) {
      collectors[index]?.ingestHeld(snapshot);
    }
    if (random() < 0.05) {
      collectors[index] = new Collector(databases[index] as MemoryDatabase);
    }
  }
  hasFaults = false;
  for (const isolate of isolates) {
    sendRequest(isolate, 0);
  }
  for (let round = 0; round < 3; round += 1) {
    deliver();
  }

  if (getBook(usage, RULE) !== undefined) {
    return "an idle owner has not closed its book";
  }
  for (const [index, collector] of collectors.entries()) {
    const rows = collector.read({ from: FIRST_HOUR, to: FIRST_HOUR + STEPS + 1, by: "day", key: KEY });
    const billed = rows.reduce((sum, row) => sum + row[2], countedByIsolates);
    if (billed !== allowed) {
      return `collector ${index + 1} bills ${billed} for an allowed cost of ${allowed}`;
    }
  }
  return undefined;
}

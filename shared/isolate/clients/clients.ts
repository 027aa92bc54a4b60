/**
 * The clients that one isolate knows. Every client has an entry in a compact table. A client also gets a full
 * record once the isolate contacts its owner or receives an announcement about it. The number of records is
 * bounded (`client-records.ts`).
 *
 * `cost-check.ts` checks a request against this state, and `announcements.ts` applies what hubs and owners report.
 */

import { assert } from "../../assert.ts";
import { Budget } from "../../budget.ts";
import { FOREVER } from "../../forever.ts";
import { type KeyHasher, type KeyMessage, parseTag } from "../../keys/key.ts";
import type { RuleChange } from "../../protocol/change.ts";
import { isLongWindow } from "../../rules/bounds/lease-limits.ts";
import { isEnforced } from "../../rules/enforced.ts";
import { getOwnerName } from "../../rules/ids/owner-name.ts";
import type { KeyAndCost } from "../../rules/keys/request-key.ts";
import type { Rule } from "../../rules/rule.ts";
import { type EpochMs, NEVER } from "../../time.ts";
import { getListTagAt, ListedClients } from "../bans/listed-clients.ts";
import { CLAIMS_BURST, CLAIMS_PER_SECOND, FairClaims } from "../claims/fair-claims.ts";
import { KnownClaims } from "../claims/known-claims.ts";
import { Sampler } from "../claims/sampler.ts";
import { checkCost } from "../cost-check.ts";
import { LeaseState } from "../leases/lease-state.ts";
import { LeaseSender } from "../leases/sender.ts";
import { LocalFallback } from "../outages/local-fallback.ts";
import { createPart, type RulePart } from "../part.ts";
import type { Quota } from "../quota.ts";
import { estimateHold, estimateQuota } from "../quota-estimate.ts";
import type { Client } from "./client.ts";
import { ClientRecords, isPinned } from "./client-records.ts";
import { ClientTable, LINKS_MAX, type TableSize } from "./client-table.ts";
import { LocalLimits } from "./local-limits.ts";

/**
 * The maximum number of records per isolate, for keys claimed here or elsewhere. They take about 16 MB with 20 recent
 * requests each, and about 27 MB with full histories (RECENT_SLOTS). Beyond the maximum, a record without waiting
 * requests is evicted, and its key needs a lease request when it returns.
 */
export const HOT_KEYS_MAX = 6_144;

/** Makes the sampler's seed differ from the table's. */
const SAMPLER_SEED = 0x5bd1e995;

/** Returns the readable form of a key that is sent to owners. */
export type GetLabel = (keyAndCost: KeyAndCost, ruleIndex: number) => string | undefined;

export interface ClientStoreOptions {
  /** The isolate's unique id: 64 random bits as hex. */
  readonly isolate: string;
  /** The data centre, an IATA code. */
  readonly pop: string;
  /** 32 random bits that determine where clients are placed in the table. */
  readonly seed: number;
  readonly rules: readonly Rule[];
  /** One for each rule, in the same order. */
  readonly hashers: readonly KeyHasher[];
  readonly table?: TableSize;
  /** The maximum number of records. Defaults to HOT_KEYS_MAX. */
  readonly recordsMax?: number;
  /** Replaces LEASE_AFTER, so that a simulation with few requests covers leases. With 0, every client may get one. */
  readonly leaseAfter?: number | undefined;
}

const hasCalledOwner = ({ sender }: Client): boolean => sender.seq > 0 || sender.waiting > 0;

export class ClientStore {
  readonly rules: readonly Rule[];
  readonly hashers: readonly KeyHasher[];
  readonly table: ClientTable;
  /** Samples unreported requests, to detect clients that stay below the threshold in every isolate. */
  readonly sampler: Sampler;
  readonly fallback: LocalFallback;
  pop: string;
  /** When the next rule change expires. `applyChanges` has to be called then. */
  changeEndsAt: number = Number.POSITIVE_INFINITY;
  /** The number of requests that a lease covered, by rule index. For display only. */
  readonly paidByLease: Float64Array;
  readonly isolate: string;
  /** The local limits, by rule index. */
  readonly localLimits: readonly LocalLimits[];
  readonly listed: ListedClients = new ListedClients();
  readonly knownClaims: KnownClaims = new KnownClaims();
  /** The wait for the hub's lists (`shared/isolate/hub/first-frame.ts`). The hub connection sets it. */
  firstFrame: { isOverdue(now: EpochMs): boolean } | undefined;
  /** Only a client with a request since this time may get a lease. The hub connection sets it. */
  leasableSince: EpochMs = NEVER;
  /** From this time on, the hub counts as unreachable, until a frame arrives (`hub-outage.ts`). */
  hubOutageAt: EpochMs = FOREVER;
  readonly #records: ClientRecords;
  readonly #leaseAfter: number | undefined;
  readonly #claims: FairClaims;
  /**
   * Limits the first calls for clients that are only presumed to be claimed, so that a flood of keys cannot create a flood
   * of objects. One half is reserved for clients that come back, so that one-time keys cannot hide an abuser.
   */
  readonly #presumedCalls = new Budget(2 * CLAIMS_BURST, CLAIMS_PER_SECOND);
  #generation = 0;

  constructor({
    isolate,
    pop,
    seed,
    rules,
    hashers,
    table,
    recordsMax = HOT_KEYS_MAX,
    leaseAfter,
  }: ClientStoreOptions) {
    assert(
      rules.length <= LINKS_MAX && recordsMax <= LINKS_MAX,
      "a table entry must be able to index every rule and record",
    );
    this.isolate = isolate;
    this.pop = pop;
    this.rules = rules;
    this.hashers = hashers;
    this.paidByLease = new Float64Array(rules.length);
    this.#records = new ClientRecords(recordsMax);
    this.#leaseAfter = leaseAfter;
    this.localLimits = rules.map((rule) => new LocalLimits(rule));
    this.sampler = new Sampler(rules.length, seed ^ SAMPLER_SEED);
    this.table = new ClientTable(rules, this.#records, seed, table);
    this.fallback = new LocalFallback(seed, this.table);
    this.#claims = new FairClaims(rules.length, seed);
  }

  /** Returns the record of the client in this table slot, if it has one. */
  getRecordAt(slot: number): Client | undefined {
    const index = this.table.getRecordIndex(slot);
    return index < 0 ? undefined : this.#records.get(index);
  }

  /** Returns the record of the client with this hash, if it has one. */
  findRecord(key: string): Client | undefined {
    const { hi, lo } = parseTag(key);
    const slot = this.table.lookup(hi, lo);
    return slot < 0 ? undefined : this.getRecordAt(slot);
  }

  /** Returns the index of the plan under which this isolate knows a client, or else `index`. */
  findLastPlan(index: number, key: KeyMessage): number {
    const hasher = this.hashers[index] as KeyHasher;
    hasher.tag(key);
    const slot = this.table.lookup(hasher.hi, hasher.lo);
    if (slot < 0) {
      return index;
    }
    const record = this.getRecordAt(slot);
    return record ? this.localLimits.indexOf(record.lease.limits.base) : this.table.getRuleIndex(slot);
  }

  /** Returns the name of the owner that counts a request under the rule with this index. */
  getOwnerName(index: number, keyAndCost: KeyAndCost): string {
    const key = (this.hashers[index] as KeyHasher).hash(keyAndCost.getKey(index));
    return getOwnerName(this.rules[index] as Rule, key);
  }

  /** Fills in the part's tag, cost and limit from the request. */
  identify(part: RulePart, keyAndCost: KeyAndCost): void {
    const hasher = this.hashers[part.index] as KeyHasher;
    hasher.tag(keyAndCost.getKey(part.index));
    part.hi = hasher.hi;
    part.lo = hasher.lo;
    part.cost = keyAndCost.getCost(part.index);
    part.holdMax = part.limits.rule.defaultHoldMax && keyAndCost.getHoldMax?.(part.index);
    part.requestLimit = keyAndCost.getLimit?.(part.index) ?? "rule";
    part.anchored = keyAndCost.getCalendar?.(part.index);
    part.isAttempt = keyAndCost.isAttempt === true;
  }

  /**
   * Looks up the part's client and sets `part.verdict`. If the part's reservation has expired, the part is
   * checked again.
   */
  check(part: RulePart, now: EpochMs): void {
    this.#locate(part, now);
    const { slot, settled } = part;
    if (settled?.reservation !== undefined && settled.reservation.until <= now) {
      settled.client?.lease.settle(settled.reservation, 0, now);
      part.settled = undefined;
    }
    if (part.holdMax !== undefined) {
      part.cost = estimateHold(part, part.holdMax, now);
    }
    if (part.settled !== undefined) {
      part.verdict = "settled";
    }
    // The owner's reply decides, and the request may already hold its grant.
    else if (part.early !== undefined) {
      part.verdict = "needs-owner";
      return;
    } else {
      part.verdict = slot < 0 ? "needs-owner" : checkCost(this, part, now);
    }
    if (part.verdict === "needs-owner" && slot >= 0 && part.limits.refresh(now)) {
      part.verdict = checkCost(this, part, now);
    }
  }

  #locate(part: RulePart, now: EpochMs): void {
    part.slot = this.table.findOrCreate(part.index, part.hi, part.lo, now);
    part.client = part.slot < 0 ? undefined : this.getRecordAt(part.slot);
    if (part.client?.lease.balance.shouldBeReplaced(now) && !isPinned(part.client, now)) {
      this.table.remove(part.slot, now);
      this.#locate(part, now);
      return;
    }
    part.used = part.slot < 0 || part.client !== undefined ? 0 : this.table.used(part.slot, now);
    const lease = part.client?.lease;
    const { requestLimit, anchored, isAttempt } = part;
    part.limits = part.limits.forRequest(requestLimit, lease?.limits.codeLimit, now, anchored, isAttempt);
    lease?.select(part.limits, now);
  }

  /**
   * Looks the client up again if it lost its slot. The lookup for a later rule of the same request can evict
   * it.
   */
  #relocate(part: RulePart, now: EpochMs): void {
    if (part.slot >= 0 && !this.table.isAt(part.slot, part.hi, part.lo)) {
      this.#locate(part, now);
    }
  }

  /** True if the owner of the client in this slot has to approve every request, directly or through a lease. */
  isAllowanceSuspended(slot: number, now: EpochMs): boolean {
    return slot >= 0 && (this.#isClaimedOrListed(slot, now) || this.#isPresumedClaimed(slot, now));
  }

  #isClaimedOrListed(slot: number, now: EpochMs): boolean {
    const { knownClaims, table } = this;
    if (knownClaims.mayLast(this.getRecordAt(slot)?.lease.blocks.allowanceSuspendedUntil ?? NEVER, now)) {
      return true;
    }
    return this.listed.hasAt(table, slot) || knownClaims.mayLast(this.getClaimEnd(slot), now);
  }

  /** Returns when the claim of the client in this slot ends, or NEVER if the isolate has received none. */
  getClaimEnd(slot: number): EpochMs {
    const { knownClaims, table } = this;
    if (knownClaims.isEmpty) {
      return NEVER;
    }
    return knownClaims.getEnd(
      (this.rules[table.getRuleIndex(slot)] as Rule).ruleId,
      getListTagAt(table, slot),
    );
  }

  /**
   * True if only the owner knows of a ban or a claim, because the rule sheds load or the hub's lists are missing. Beyond
   * the budget for such calls, a client keeps its local allowance.
   */
  #isPresumedClaimed(slot: number, now: EpochMs): boolean {
    const lacksLists = this.firstFrame?.isOverdue(now) === true;
    if (!lacksLists && this.knownClaims.isEmpty) {
      return false;
    }
    const { rule, localAllowance } = this.localLimits[this.table.getRuleIndex(slot)] as LocalLimits;
    const isUnknown = (lacksLists && isEnforced(rule)) || this.knownClaims.isShedding(rule.ruleId, now);
    if (!isUnknown || localAllowance === 0) {
      return false;
    }
    const record = this.getRecordAt(slot);
    if (record !== undefined && hasCalledOwner(record)) {
      return true;
    }
    const isBack = (record?.lease.usage.spent ?? this.table.used(slot, now)) > 0;
    return this.#presumedCalls.available(now) >= (isBack ? 1 : 1 + CLAIMS_BURST);
  }

  /**
   * Counts a part in the table, for a client below the threshold. Returns false and counts nothing if the
   * client has a record or needs one, as it does from the threshold on.
   */
  countInTable(part: RulePart, now: EpochMs): boolean {
    this.#relocate(part, now);
    if (part.slot < 0) {
      return true;
    }
    const used = part.used + part.cost;
    if (part.client !== undefined || part.limits.isReportDue(used, now)) {
      return false;
    }
    if (!this.table.add(part.slot, part.cost, now)) {
      return false;
    }
    part.used = used;
    return true;
  }

  /**
   * Finds or creates the client's record, which can hold a lease and contact the owner. Returns `undefined`
   * if the client has no slot or no record can be freed.
   */
  getOrCreateRecord(
    part: RulePart,
    keyAndCost: KeyAndCost,
    getLabel: GetLabel | undefined,
    now: EpochMs,
  ): Client | undefined {
    this.#relocate(part, now);
    // An announcement may have created the record without a label.
    if (part.client !== undefined) {
      part.client.label ??= getLabel?.(keyAndCost, part.index);
    }
    if (part.client !== undefined || part.slot < 0) {
      return part.client;
    }
    const key = (this.hashers[part.index] as KeyHasher).hash(keyAndCost.getKey(part.index));
    part.client = this.openRecord(part.slot, key, getLabel?.(keyAndCost, part.index), now);
    part.client?.lease.select(part.limits, now);
    return part.client;
  }

  /**
   * Refunds usage that this isolate has not reported to the owner, and returns the client's new quota.
   * Returns `undefined` and refunds nothing if the client used less than `cost` here, or if the refund has to
   * go through the owner.
   */
  refund(index: number, hi: number, lo: number, cost: number, now: EpochMs): Quota | undefined {
    const slot = this.table.lookup(hi, lo);
    if (slot < 0 || this.table.getRecordIndex(slot) >= 0) {
      return undefined;
    }
    const used = this.table.refund(slot, cost, now);
    if (used === undefined) {
      return undefined;
    }
    const part = createPart(this.localLimits[index] as LocalLimits, index);
    return estimateQuota({ ...part, slot, hi, lo, used }, this.table, now);
  }

  /** Returns the clients that hold a lease in a long window, or an expired one that they have not returned yet. */
  listLongLeases(now: EpochMs): readonly Client[] {
    return [...this.records()].filter(
      ({ rule, lease }) => isLongWindow(rule.window) && lease.balance.hasUnreturnedLease(now),
    );
  }

  /** Like `getOrCreateRecord`, for the client in a table slot. */
  openRecord(slot: number, key: string, label: string | undefined, now: EpochMs): Client | undefined {
    const existing = this.getRecordAt(slot);
    if (existing !== undefined) {
      existing.label ??= label;
      return existing;
    }
    const index = this.#records.allocate(this.table, now);
    if (index === undefined) {
      return undefined;
    }
    const limits = this.localLimits[this.table.getRuleIndex(slot)] as LocalLimits;
    this.#generation += 1;
    const lease = new LeaseState(limits, this.table.getTag(slot).lo, this.#leaseAfter, (time) =>
      this.isAllowanceSuspended(record.slot, time),
    );
    this.table.replay(slot, now, { spend: (cost, at) => lease.importUsage(cost, at) });
    const record: Omit<Client, "sender"> = {
      rule: limits.rule,
      key,
      label,
      slot,
      source: `${this.isolate}.${this.#generation}`,
      lease,
      floor: (time) => (record.slot < 0 ? 0 : this.table.floor(record.slot, time)),
    };
    const client: Client = Object.assign(record, { sender: new LeaseSender(record, this) });
    this.#records.set(index, client);
    this.table.link(slot, index);
    return client;
  }

  /**
   * Returns true if the client's owner may be contacted. The first lease request for a Durable Object that
   * may not exist yet takes a token from the isolate's claim budget, so that a flood of keys cannot create a
   * flood of objects. Exact and fail-closed rules need no token.
   */
  tryFirstCall(client: Client, keyAndCost: KeyAndCost, now: EpochMs): boolean {
    const { rule, lease, slot } = client;
    if (hasCalledOwner(client) || lease.blocks.epoch > 0) {
      return true;
    }
    if (slot >= 0 && this.#isClaimedOrListed(slot, now)) {
      return true;
    }
    if (slot >= 0 && this.#isPresumedClaimed(slot, now)) {
      return this.#presumedCalls.take(now);
    }
    if (rule.owners > 0 || lease.limits.mustAskOwner) {
      return true;
    }
    return this.#claims.take(this.rules.indexOf(rule), this.hashNetwork(keyAndCost), now);
  }

  /** Like `tryFirstCall`, for the owner of a client's earlier address. A client whose own owner has been called needs no token. */
  tryLookup(index: number, key: KeyMessage, now: EpochMs): boolean {
    if (this.localLimits[index]?.mustAskOwner || this.#claims.takeSpare(now)) {
      return true;
    }
    const client = this.findRecord((this.hashers[index] as KeyHasher).hash(key));
    return client !== undefined && hasCalledOwner(client);
  }

  /** Returns a hash of the request's source network, or `undefined` if that is unknown. */
  hashNetwork(keyAndCost: KeyAndCost): number | undefined {
    const [network, hasher] = [keyAndCost.getNetwork?.(), this.hashers[0] as KeyHasher];
    if (network === undefined) {
      return undefined;
    }
    hasher.tag(network);
    return hasher.lo;
  }

  /**
   * Applies rule changes and ends expired ones. Returns true if any rule is different now. Owners learn of a
   * change with each client's next lease request, because calling all of them at once would exceed what one
   * request may do.
   */
  applyChanges(changes: readonly RuleChange[], now: EpochMs): boolean {
    const changed = this.localLimits.filter((limits) => limits.applyChanges(changes, now));
    const ends = this.localLimits.flatMap(
      ({ change, latestChange }) => change?.until ?? latestChange?.keptUntil ?? [],
    );
    this.changeEndsAt = Math.min(...ends);
    if (changed.length === 0) {
      return false;
    }
    const versions = new Set(changed.map(({ rule }) => rule.ruleId));
    for (const { rule, lease } of this.records()) {
      if (!versions.has(rule.ruleId)) {
        continue;
      }
      const { limits } = lease;
      lease.limits = limits.forRequest(limits.requestLimit, limits.codeLimit, now, limits.anchored);
      lease.onRuleChange(now);
    }
    return true;
  }

  /** The mode that a rule change imposes instead of the rule's own, by rule index. */
  get modes(): readonly RuleChange["mode"][] {
    return this.localLimits.map(({ change }) => change?.mode);
  }

  /**
   * Invalidates all cached blocks after this isolate may have missed announcements. Each owner then has to
   * confirm its block.
   */
  invalidateBlocks(now: EpochMs): void {
    for (const { lease } of this.records()) {
      lease.blocks.invalidate(now);
    }
  }

  get recordCount(): number {
    return this.#records.size;
  }

  /** Iterates over all records. */
  records(): IterableIterator<Client> {
    return this.#records.values();
  }
}

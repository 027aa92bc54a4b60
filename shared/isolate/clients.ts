/**
 * The clients that one isolate knows: quiet ones in a compact table, and a record besides for each that asked its owner or
 * was announced. Records are few; when all are in use, one that nobody waits for goes, hearsay first.
 */
import { assert } from "../assert.ts";
import { type KeyHasher, tagOf } from "../keys/key.ts";
import type { RuleChange } from "../protocol/change.ts";
import type { News } from "../protocol/messages.ts";
import { isCountable } from "../rules/capacity.ts";
import type { Charged } from "../rules/requested.ts";
import type { Rule } from "../rules/rule.ts";
import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";
import { Allowance } from "./allowance.ts";
import { type Client, Credit, type Verdict } from "./client.ts";
import type { Quota } from "./decision.ts";
import { FairClaims } from "./fair-claims.ts";
import { newPart, type RulePart } from "./part.ts";
import { LINKS_MAX, QuietTable, type TableSize } from "./quiet-table.ts";
import { Sampler } from "./sampler.ts";
import { type Cause, Sender, WAITERS_MAX } from "./sender.ts";
import { shownQuota } from "./shown.ts";

/**
 * Hot keys (claimed here or elsewhere, about 1 KB each) an isolate keeps: 16 MB. Past it one that nobody waits
 * for goes, and its key has to ask when it comes back.
 */
export const HOT_KEYS_MAX = 16_384;

/** A report waits up to this, at random, so that a claim does not bring every isolate to the owner at once. */
export const REPORT_JITTER_MAX: DurationMs = durationMs(50);

/** Sets the sampler's seed apart from the table's. */
const SAMPLER_SEED = 0x5bd1e995;

/** What owners are told of a key. */
export type LabelOf = (charged: Charged, ruleIndex: number) => string;

export interface ClientsOptions {
  /** 64 random bits as hex: no two isolates share it. */
  readonly isolate: string;
  /** The data centre, an IATA code. */
  readonly pop: string;
  /** 32 random bits: where clients stand in the table. */
  readonly seed: number;
  readonly rules: readonly Rule[];
  /** One for each rule, in the same order. */
  readonly hashers: readonly KeyHasher[];
  readonly table?: TableSize;
  /** How many records are kept; HOT_KEYS_MAX unless given. */
  readonly recordsMax?: number;
}

/** Whether requests wait for the client's owner, or for another one while credit is kept for them here. */
const isPinned = ({ sender, credit }: Client, now: EpochMs): boolean =>
  sender.isWaited(now) || credit.keepsAny(now);

/**
 * Whether one more request would wait in vain: nothing was left a moment ago, and the requests that wait here already could use up
 * the whole limit, or are as many as may wait. Without this a flood of a client that is over its limit would have `on_failure` decide, as if its owner was out of reach.
 */
const isCrowded = ({ sender, credit: { blocks } }: Client, now: EpochMs): boolean =>
  sender.waiting >= Math.min(Math.max(1, blocks.getLimit(now).capacity), WAITERS_MAX) && blocks.wasFull(now);

/**
 * Whether a record is of no use any more. Its owner may count for two windows what was lent here, and only this record can say
 * that it was not spent; or the owner is out of reach, or has yet to hear of something.
 */
const isGone = (client: Client, now: EpochMs): boolean =>
  after(client.credit.knownUntil(now), durationMs(2 * client.rule.window)) <= now &&
  client.credit.dueAt(now) === NEVER &&
  client.sender.cause === undefined &&
  !isPinned(client, now);

export class Clients {
  readonly rules: readonly Rule[];
  readonly hashers: readonly KeyHasher[];
  readonly table: QuietTable;
  /** Which silently admitted requests are reported, so that clients are found that reach no threshold. */
  readonly sampler: Sampler;
  pop: string;
  /** When `change` has to be called because the time of a change is over. */
  changeEndsAt: number = Number.POSITIVE_INFINITY;
  /** By rule: requests that lent credit paid for. For display only. */
  readonly paidByLoan: Float64Array;
  readonly #isolate: string;
  /** By rule. */
  readonly allowances: readonly Allowance[];
  readonly #records: (Client | undefined)[] = [];
  readonly #free: number[] = [];
  readonly #recordsMax: number;
  readonly #claims: FairClaims;
  #hand = 0;
  #lives = 0;

  constructor({ isolate, pop, seed, rules, hashers, table, recordsMax = HOT_KEYS_MAX }: ClientsOptions) {
    assert(rules.length <= LINKS_MAX && recordsMax <= LINKS_MAX, "an entry can name any rule and any record");
    this.#isolate = isolate;
    this.pop = pop;
    this.rules = rules;
    this.hashers = hashers;
    this.paidByLoan = new Float64Array(rules.length);
    this.#recordsMax = recordsMax;
    this.allowances = rules.map((rule) => new Allowance(rule));
    this.sampler = new Sampler(rules, seed ^ SAMPLER_SEED);
    const records = {
      isPinned: (index: number, now: EpochMs) => isPinned(this.#record(index), now),
      knownUntil: (index: number, now: EpochMs) => this.#record(index).credit.knownUntil(now),
      drop: (index: number) => this.#drop(index),
      moved: (index: number, slot: number) => {
        this.#record(index).slot = slot;
      },
    };
    this.table = new QuietTable(rules, records, seed, table);
    this.#claims = new FairClaims(rules.length, seed);
  }

  /** Thresholds that follow the number of isolates, by the rule's name. */
  automaticThresholds(now: EpochMs): [rule: string, threshold: number][] {
    return this.rules.flatMap(({ name, excessMax }, index) =>
      excessMax === undefined ? [] : [[name, this.thresholdAt(index, now)]],
    );
  }

  /** The record of the client that stands there, if it has one. */
  at(slot: number): Client | undefined {
    const index = this.table.recordOf(slot);
    return index < 0 ? undefined : this.#records[index];
  }

  /** Tells whose count a part of a request is. */
  identify(part: RulePart, charged: Charged): void {
    const hasher = this.hashers[part.index] as KeyHasher;
    hasher.tag(charged.keyOf(part.index));
    part.hi = hasher.hi;
    part.lo = hasher.lo;
    part.cost = charged.costOf(part.index);
    part.requestLimit = charged.getLimit?.(part.index) ?? "rule";
  }

  /** Finds the part's client, and says whether there is credit for its cost here. What was reserved for it may have ended meanwhile. */
  weigh(part: RulePart, now: EpochMs): void {
    this.#locate(part, now);
    const { slot, settled } = part;
    if (settled?.reservation !== undefined && settled.reservation.until <= now) {
      settled.client?.credit.settle(settled.reservation, 0, now);
      part.settled = undefined;
    }
    if (part.settled !== undefined) part.verdict = "settled";
    else part.verdict = slot < 0 ? "ask" : this.#weigh(part, now);
    if (part.verdict === "ask" && slot >= 0 && part.allowance.review(now))
      part.verdict = this.#weigh(part, now);
  }

  #locate(part: RulePart, now: EpochMs): void {
    part.slot = this.table.find(part.index, part.hi, part.lo, now);
    part.client = part.slot < 0 ? undefined : this.at(part.slot);
    part.used = part.slot < 0 || part.client !== undefined ? 0 : this.table.used(part.slot, now);
    const credit = part.client?.credit;
    part.allowance = part.allowance.forRequest(part.requestLimit, credit?.allowance.codeLimit, now);
    credit?.select(part.allowance, now);
  }

  /** The client of a rule that was looked at later may have taken its place. */
  #findAgain(part: RulePart, now: EpochMs): void {
    if (part.slot >= 0 && !this.table.isAt(part.slot, part.hi, part.lo)) this.#locate(part, now);
  }

  #weigh({ allowance, slot, cost, client, used }: RulePart, now: EpochMs): Verdict {
    const floor = this.table.floor(slot, now);
    const { window, calendar } = allowance.rule;
    if (client !== undefined) {
      const { credit } = client;
      // Only its owner knows whether it has another limit by now; there is none beyond that.
      const isPossible = isCountable(cost, window, calendar);
      const mayBeHigher = allowance.mayBeHigher || credit.blocks.ownerFirstUntil > now;
      const mayFit = cost <= allowance.capacity || (isPossible && mayBeHigher);
      const verdict = mayFit ? credit.weigh(cost, floor, now) : "denied";
      return verdict === "ask" && isCrowded(client, now) ? "denied" : verdict;
    }
    if (cost > allowance.capacity)
      return allowance.mayBeHigher && isCountable(cost, window, calendar) ? "ask" : "denied";
    return used + cost + floor <= allowance.silent ? "fits" : "ask";
  }

  /** Counts a part for a quiet client. False, and nothing is counted, from the threshold on: then it needs a record, and its owner hears of it. */
  countQuietly(part: RulePart, now: EpochMs): boolean {
    this.#findAgain(part, now);
    if (part.slot < 0) return true;
    const used = part.used + part.cost;
    if (part.client !== undefined || part.allowance.mustHear(used, now)) return false;
    if (!this.table.add(part.slot, part.cost, now)) return false;
    part.used = used;
    return true;
  }

  /** Finds or makes the client's record, which can hold credit and ask an owner. Undefined when all records are in use. */
  recordOf(part: RulePart, charged: Charged, labelOf: LabelOf | undefined, now: EpochMs): Client | undefined {
    this.#findAgain(part, now);
    if (part.client !== undefined || part.slot < 0) return part.client;
    const key = (this.hashers[part.index] as KeyHasher).hash(charged.keyOf(part.index));
    part.client = this.open(part.slot, key, labelOf?.(charged, part.index), now);
    part.client?.credit.select(part.allowance, now);
    return part.client;
  }

  /**
   * Takes back what a client was admitted here of which no owner knows. Returns what the client is told then; `undefined`, and nothing is
   * taken, if it was less, or has to go by way of the owner.
   */
  takeBack(index: number, hi: number, lo: number, cost: number, now: EpochMs): Quota | undefined {
    const slot = this.table.lookup(hi, lo);
    if (slot < 0 || this.table.recordOf(slot) >= 0) return undefined;
    const used = this.table.takeBack(slot, cost, now);
    if (used === undefined) return undefined;
    const part = newPart(this.allowances[index] as Allowance, index);
    return shownQuota({ ...part, slot, hi, lo, used }, this.table, now);
  }

  /** Whether it would fit if nobody else saw the client: what `on_failure = "local"` goes by. */
  fitsAlone({ allowance, cost, client, used }: RulePart, cause: Cause, now: EpochMs): boolean {
    const most = (client?.credit.blocks.getOverride(now) ?? allowance).capacity;
    // Those who wait for an owner that is well come first.
    const before = cause === "no-room" ? (client?.sender.waiting ?? 0) : 0;
    const counted =
      client === undefined ? used : client.credit.usedOrKept(now) + client.credit.promisedAt(now);
    return before + counted + cost <= most;
  }

  /** The threshold of a rule that is in force here, for people to see. */
  thresholdAt(ruleIndex: number, now: EpochMs): number {
    const allowance = this.allowances[ruleIndex] as Allowance;
    allowance.review(now);
    return 1 + allowance.quiet;
  }

  /** As `recordOf`, for the client of an entry in the table. */
  open(slot: number, key: string, label: string | undefined, now: EpochMs): Client | undefined {
    const known = this.at(slot);
    if (known !== undefined) {
      known.label ??= label;
      return known;
    }
    this.#sweep(now);
    const index =
      this.#free.pop() ?? (this.#records.length < this.#recordsMax ? this.#records.length : this.#evict(now));
    if (index === undefined) return undefined;
    const allowance = this.allowances[this.table.ruleOf(slot)] as Allowance;
    this.#lives += 1;
    const credit = new Credit(allowance, this.table.tagOf(slot).lo);
    this.table.replay(slot, now, { spend: (cost, at) => credit.remember(cost, at) });
    const record: Omit<Client, "sender"> = {
      ...{ rule: allowance.rule, key, label, slot },
      source: `${this.#isolate}.${this.#lives}`,
      credit,
      floor: (then) => (record.slot < 0 ? 0 : this.table.floor(record.slot, then)),
    };
    const client: Client = Object.assign(record, { sender: new Sender(record, this) });
    this.#records[index] = client;
    this.table.link(slot, index);
    return client;
  }

  /**
   * Takes what an owner tells everyone. Returns the client if it has something to send after that.
   * @param jitter in [0, 1): spreads the reports of all isolates
   */
  hear(news: News, now: EpochMs, jitter: number): Client | undefined {
    const ruleIndex = this.rules.findIndex(({ version }) => version === news.ruleVersion);
    if (ruleIndex < 0) return undefined;
    const { hi, lo } = tagOf(news.key);
    // When somebody merely looks at a count, isolates that do not know the client need not remember it.
    const isToKeep = news.claimedMs > 0 || news.fullMs !== undefined || news.barredMs !== undefined;
    const slot = isToKeep ? this.table.find(ruleIndex, hi, lo, now) : this.table.lookup(hi, lo);
    const client = slot < 0 ? undefined : this.open(slot, news.key, news.label, now);
    if (client === undefined) return undefined;
    const pauseMs = durationMs(Math.floor(REPORT_JITTER_MAX * jitter));
    client.credit.hear(news, news.recall.includes(client.source), pauseMs, now);
    return client.sender.nextAt(now) === NEVER ? undefined : client;
  }

  /**
   * Whether a client's owner may be asked. The first Ask for an object that may not exist yet takes from the isolate's
   * budget: a flood of clients must not become a flood of objects.
   */
  mayAsk({ rule, sender, credit }: Client, charged: Charged, now: EpochMs): boolean {
    if (rule.owners > 0 || sender.seq > 0 || sender.waiting > 0 || credit.blocks.epoch > 0) return true;
    const [network, hasher] = [charged.network?.(), this.hashers[0] as KeyHasher];
    if (network !== undefined) hasher.tag(network);
    return this.#claims.take(this.rules.indexOf(rule), network === undefined ? undefined : hasher.lo, now);
  }

  #record(index: number): Client {
    const client = this.#records[index];
    assert(client !== undefined, "an entry names a record that is there");
    return client;
  }

  #drop(index: number): void {
    this.#record(index).slot = -1;
    this.#records[index] = undefined;
    this.#free.push(index);
  }

  /** Looks at two records for each new one, so that those of clients that are gone do not add up. */
  #sweep(now: EpochMs): void {
    for (let looks = 0; looks < 2 && this.#records.length > 0; looks += 1) {
      this.#hand = (this.#hand + 1) % this.#records.length;
      const client = this.#records[this.#hand];
      if (client !== undefined && isGone(client, now)) this.table.remove(client.slot, now);
    }
  }

  /** Frees a record that nobody waits for: a hand goes round, as in CLOCK page replacement. */
  #evict(now: EpochMs): number | undefined {
    let victim: Client | undefined;
    for (let tries = 0; tries < 64; tries += 1) {
      this.#hand = (this.#hand + 1) % this.#records.length;
      const client = this.#records[this.#hand];
      if (client === undefined || isPinned(client, now)) continue;
      victim = client;
      // Hearsay goes first: or a flood of claims elsewhere would push out what clients here have.
      if (client.credit.isHearsay(now) || client.credit.knownUntil(now) <= now) break;
    }
    if (victim === undefined) return undefined;
    const { slot, credit } = victim;
    if (credit.isHearsay(now)) {
      // Nothing was admitted here: whoever comes to its place must not have the less credit for it.
      this.#drop(this.table.recordOf(slot));
      this.table.link(slot, -1);
    } else this.table.remove(slot, now);
    return this.#free.pop();
  }

  /**
   * Takes changes of rules, and ends those whose time is over. True if a rule is different now. Owners hear of it with each client's
   * next Ask: to call them all at once would be more than one request may do.
   */
  change(changes: readonly RuleChange[], now: EpochMs): boolean {
    const changed = this.allowances.filter((allowance) => allowance.hear(changes, now));
    const ends = this.allowances.flatMap(({ change, heard }) => change?.until ?? heard?.keptUntil ?? []);
    this.changeEndsAt = Math.min(...ends);
    if (changed.length === 0) return false;
    const versions = new Set(changed.map(({ rule }) => rule.version));
    for (const { rule, credit } of this.records()) {
      if (!versions.has(rule.version)) continue;
      const { allowance } = credit;
      credit.allowance = allowance.forRequest(allowance.requestLimit, allowance.codeLimit, now);
      credit.changed(now);
    }
    return true;
  }

  /** By rule: how a change has it act instead of its own mode. */
  get modes(): readonly RuleChange["mode"][] {
    return this.allowances.map(({ change }) => change?.mode);
  }

  /** This isolate heard nothing for a while: it believes no block until the client's owner has said it again. */
  doubt(now: EpochMs): void {
    for (const { credit } of this.records()) credit.blocks.doubt(now);
  }

  /** Every record. */
  *records(): IterableIterator<Client> {
    for (const client of this.#records) if (client !== undefined) yield client;
  }
}

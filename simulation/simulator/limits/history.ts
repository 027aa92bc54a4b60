/** Keeps the ledgers of a limit world. It watches requests, decisions and messages, and reads no row of an owner. */
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { KeyHasher } from "../../../shared/keys/key.ts";
import type { Accounts } from "../../../shared/owner/accounts.ts";
import type { RuleChange } from "../../../shared/protocol/change.ts";
import type { Adjustment, Command } from "../../../shared/protocol/commands.ts";
import type { RequestLimit } from "../../../shared/protocol/limit.ts";
import type { LeaseReply, LeaseRequest } from "../../../shared/protocol/messages.ts";
import { getOwnerName } from "../../../shared/rules/ids/owner-name.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../shared/rules/window-alignment.ts";
import { epochMs, NEVER, windowAt, windowStart } from "../../../shared/time.ts";
import { CLOCK_ROUNDING_MS, GroundTruth } from "../checks/ground-truth.ts";
import type { Isolate } from "../isolate.ts";
import { Observer } from "../observer.ts";
import type { ExecutedCommand, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import type { World } from "../world.ts";
import { type Entry, type Holding, Ledger, sumCharged } from "./ledger.ts";
import { getMaxCapacity, LimitOracle, type Span } from "./oracle.ts";
import type { LimitPlan } from "./plan.ts";

/** A lease request as it first left its isolate. */
export interface SentRequest {
  readonly isolate: Isolate;
  readonly ledger: Ledger;
  readonly at: number;
}

/** The requests that waited at the isolate when a lease request left. It carried some of them. */
export const listWaiting = ({ ledger, isolate, at }: SentRequest): readonly Entry[] =>
  ledger.entries.filter((entry) => entry.isolate === isolate && entry.from <= at && entry.until >= at);

export class History extends Observer {
  readonly world: World;
  /** The first version of the rule. The others count in the same way. */
  readonly shape: Rule;
  readonly oracle: LimitOracle;
  /** True if the world has no fault that may cost accuracy. */
  readonly nothingFails: boolean;
  /** Knows how long messages take, and when isolates had no connection to their hub. */
  readonly network: GroundTruth;
  readonly #byClient = new Map<string, Ledger>();
  readonly #byKey = new Map<string, Ledger>();
  readonly #entries = new Map<Request, Entry>();
  /** By source and sequence number. */
  readonly #leaseRequests = new Map<string, SentRequest>();
  /** By source: the sequence number of the lease request whose reply is awaited. */
  readonly #awaited = new Map<string, number>();
  /** By isolate and client: the lease request whose reply last raised the isolate's credit. */
  readonly #lastGrants = new Map<string, { readonly sentAt: number; readonly receivedAt: number }>();
  /** By isolate and tag: how often the client was evicted. */
  readonly #evictions = new Map<Isolate, Map<string, number>>();

  constructor(world: World, plan: LimitPlan, nothingFails: boolean) {
    super();
    this.world = world;
    this.shape = plan.versions[0].rules[0];
    this.oracle = new LimitOracle(plan.versions.flatMap(({ rules }) => rules));
    this.nothingFails = nothingFails;
    this.network = new GroundTruth(world);
  }

  get now(): number {
    return this.world.scheduler.now;
  }

  getLedger(client: string): Ledger {
    const known = this.#byClient.get(client);
    if (known !== undefined) {
      return known;
    }
    const hasher = this.world.hashers[0] as KeyHasher;
    const ledger = new Ledger(client, hasher.hash(client), { hi: hasher.hi, lo: hasher.lo });
    this.#byClient.set(client, ledger);
    this.#byKey.set(ledger.key, ledger);
    return ledger;
  }

  findLedger(key: string): Ledger | undefined {
    return this.#byKey.get(key);
  }

  getEntry(request: Request): Entry {
    return this.#entries.get(request) as Entry;
  }

  findSentRequest({ source, seq }: LeaseRequest): SentRequest | undefined {
    return this.#leaseRequests.get(`${source} ${seq}`);
  }

  /** Requests that are undecided in isolates that are still alive. */
  getUndecided(): readonly Request[] {
    return [...this.#entries.keys()].filter(
      ({ decision, isolate }) => decision === undefined && isolate.alive,
    );
  }

  // ── Time ──────────────────────────────────────────────────────────────────────────────────────

  getOwner({ key }: Ledger): Owner | undefined {
    return this.world.owners.get(getOwnerName(this.shape, key));
  }

  /** By how much the client's owner and isolates may have mismeasured durations since then. */
  getDrift(ledger: Ledger, since: number): number {
    const clocks = new Set(
      ledger.entries.filter(({ until }) => until >= since).map(({ isolate }) => isolate.clock),
    );
    const isolates = Math.max(0, ...Array.from(clocks, (clock) => clock.getErrorSince(since)));
    return (this.getOwner(ledger)?.clock.getErrorSince(since) ?? 0) + isolates + CLOCK_ROUNDING_MS;
  }

  /** The time from `from` until now, with the error that the clocks of the isolate and the owner may have. */
  getSpan(ledger: Ledger, { clock }: Isolate, from: number): Span {
    const errorMs =
      2 * (clock.maxErrorMs + (this.getOwner(ledger)?.clock.maxErrorMs ?? 0)) + CLOCK_ROUNDING_MS;
    return { from, until: this.now, errorMs };
  }

  /** The time from `from` until now, with the error that the owner's clock may have. */
  getOwnerSpan(ledger: Ledger, from: number): Span {
    return {
      from,
      until: this.now,
      errorMs: 2 * (this.getOwner(ledger)?.clock.maxErrorMs ?? 0) + CLOCK_ROUNDING_MS,
    };
  }

  /** The client's fixed window that contains a time. */
  getPeriod({ tag }: Ledger, time: number): { start: number; end: number } {
    // The anchor is in UTC, and a run is too short to reach another boundary.
    const anchor = this.world.anchored?.anchor;
    if (anchor !== undefined) {
      return time < anchor ? { start: 0, end: anchor } : { start: anchor, end: Number.POSITIVE_INFINITY };
    }
    const grid = getWindowAlignment(this.shape, tag.lo, epochMs(time));
    const start = windowStart(grid, windowAt(grid, epochMs(time)));
    return { start, end: start + grid.lengthMs };
  }

  /** Everything that was allowed after this time counts now, whatever the clocks say. Not for token buckets. */
  getWindowStart(ledger: Ledger): number {
    const { shape, now } = this;
    const drift = this.getDrift(ledger, now - 2 * shape.window);
    if (shape.algorithm !== "fixed-window") {
      return now - shape.window + drift;
    }
    const { aheadMs = 0, steps = [] } = this.getOwner(ledger)?.clock ?? {};
    const getStart = (time: number): number => this.getPeriod(ledger, time).start;
    const jumps = steps.filter(({ at, before, since }) => getStart(at + before) !== getStart(at + since));
    return Math.max(getStart(now + aheadMs) - aheadMs + drift, ...jumps.map(({ at }) => at));
  }

  /** True if the isolate must have received all that the owner announced before `at`. */
  hasReceived(isolate: Isolate, at: number, by: number): boolean {
    return (
      this.nothingFails &&
      at + this.network.propagationMs <= by &&
      this.network.getLastDisconnectedAt(isolate) < at
    );
  }

  /** The requests that the entry's isolate allowed in the last window and still remembers, with the entry itself. */
  getLocalWindow(ledger: Ledger, { isolate, generation, paidBy }: Entry): readonly Entry[] {
    const { window } = this.shape;
    const { maxErrorMs, aheadMs } = isolate.clock;
    // Unlike the local allowance, the fallback resets with every fixed window.
    const start =
      paidBy === "fallback" && this.shape.algorithm === "fixed-window"
        ? this.getPeriod(ledger, isolate.clock.now()).start - aheadMs
        : this.now - window;
    // An isolate forgets the usage of a calendar window when that window ends.
    const since =
      this.world.anchored === undefined
        ? start + isolate.clock.getErrorSince(this.now - 2 * window) + CLOCK_ROUNDING_MS
        : this.getPeriod(ledger, this.now + maxErrorMs).start + maxErrorMs + CLOCK_ROUNDING_MS;
    return ledger.allowed.filter(
      (other) =>
        other.isolate === isolate &&
        other.generation === generation &&
        // A request that has waited in vain counts from its arrival, but only in the local fallback.
        (paidBy === "fallback" && other.paidBy === "fallback" ? other.from : other.until) > since,
    );
  }

  // ── Events ────────────────────────────────────────────────────────────────────────────────────

  override onStep(): void {
    this.network.onStep();
  }

  override onRuleChangeMade(change: RuleChange): void {
    this.oracle.addChange(change, this.now);
  }

  override onRuleChangeReceived(isolate: Isolate, change: RuleChange): void {
    this.oracle.deliverChange(isolate, change, this.now);
  }

  noteCall(isolate: Isolate, client: string, rule: Rule, limit: RequestLimit): void {
    this.getLedger(client).statements.push({ isolate, rule, limit, from: this.now, until: this.now });
  }

  override onArrival(request: Request): void {
    const { isolate, client, cost, limit = "rule", rules, at } = request;
    if (!this.#evictions.has(isolate)) {
      this.#countEvictions(isolate);
    }
    const rule = isolate.clients.rules[rules[0] as number] as Rule;
    const never = Number.POSITIVE_INFINITY;
    const entry: Entry = {
      isolate,
      rule,
      limit,
      cost,
      from: at,
      until: never,
      charged: 0,
      paidBy: undefined,
      generation: 0,
      grantedAt: 0,
      knownAt: never,
    };
    const ledger = this.getLedger(client);
    ledger.entries.push(entry);
    ledger.statements.push(entry);
    this.#entries.set(request, entry);
    const { features } = this.world.tally;
    if (rule.sharesId === true) {
      features.plan += 1;
    }
    if (limit !== "rule") {
      features[limit === "unknown" ? "unknown" : "number"] += 1;
    }
    if (limit === 0) {
      features.zero += 1;
    }
  }

  /** An isolate that evicts a client has its local allowance again, which the bound allows for. */
  #countEvictions(isolate: Isolate): void {
    const evictions = new Map<string, number>();
    this.#evictions.set(isolate, evictions);
    const { table } = isolate.clients;
    const remove = table.remove.bind(table);
    table.remove = (slot, now) => {
      const { hi, lo } = table.getTag(slot);
      evictions.set(`${hi} ${lo}`, (evictions.get(`${hi} ${lo}`) ?? 0) + 1);
      remove(slot, now);
    };
  }

  override onDecision(request: Request, { admitted, retryAt, how }: Decision): void {
    const entry = this.getEntry(request);
    const ledger = this.getLedger(request.client);
    const { isolate } = entry;
    const { hi, lo } = ledger.tag;
    entry.until = this.now;
    // A client for which the table has no place is forgotten at once.
    const isKept = isolate.clients.table.lookup(hi, lo) >= 0;
    entry.generation = isKept
      ? (this.#evictions.get(isolate)?.get(`${hi} ${lo}`) ?? 0)
      : -ledger.entries.indexOf(entry) - 1;
    // A shadow rule does not count a request that it would have rejected.
    if (!admitted || retryAt !== NEVER) {
      return;
    }
    entry.charged = entry.cost;
    ledger.allowed.push(entry);
    if (how === "degraded") {
      entry.paidBy = "fallback";
    } else {
      this.#classify(ledger, entry);
    }
  }

  #classify(ledger: Ledger, entry: Entry): void {
    const { isolate } = entry;
    const span = this.getSpan(ledger, isolate, entry.from);
    const limits = [
      ...this.oracle.getOwnLimits(ledger, entry, span),
      ...this.oracle.getOverrides(ledger, span),
      // An isolate that has not seen the client's number goes by the rule.
      ...(entry.limit === "unknown" ? this.oracle.getRuleLimits(entry, span) : []),
    ];
    const allowance = Math.min(
      Math.max(...isolate.clients.rules.map((rule) => this.network.getUnreportedAllowance(rule))),
      getMaxCapacity(limits),
    );
    const recent = this.getLocalWindow(ledger, entry);
    // A request with an anchor has no local allowance.
    entry.paidBy = this.world.anchored === undefined && sumCharged(recent) <= allowance ? "local" : "owner";
    if (entry.paidBy === "local") {
      return;
    }
    const grant = this.#lastGrants.get(`${isolate.name} ${ledger.client}`);
    entry.grantedAt = grant?.sentAt ?? 0;
    entry.grantReceivedAt = grant?.receivedAt;
    // Credit is a ceiling for all that an isolate has spent, so the owner counts the earlier requests too.
    for (const other of recent) {
      other.knownAt = Math.min(other.knownAt, this.now);
    }
  }

  override onLeaseRequestSent(isolate: Isolate, leaseRequest: LeaseRequest, again: boolean): void {
    const ledger = this.findLedger(leaseRequest.key);
    if (again || ledger === undefined) {
      return;
    }
    this.#leaseRequests.set(`${leaseRequest.source} ${leaseRequest.seq}`, { isolate, ledger, at: this.now });
    this.#awaited.set(leaseRequest.source, leaseRequest.seq);
  }

  override onReplySent(_owner: Owner, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const sent = this.findSentRequest(leaseRequest);
    if (sent === undefined || reply.kind !== "granted" || reply.seq !== leaseRequest.seq) {
      return;
    }
    const { isolate, ledger } = sent;
    ledger.held.recordReply(leaseRequest, reply, this.now);

    // A request replaces the limits that had reached the owner before it left. Without a number, it keeps the last one.
    const replacesLimit = leaseRequest.want.length > 0 && leaseRequest.keepsLimit !== true;
    for (const rate of replacesLimit ? ledger.rates : []) {
      if (rate.from < sent.at && (!rate.isNumber || leaseRequest.codeLimit !== undefined)) {
        rate.until = Math.min(rate.until, this.now);
      }
    }

    const last = ledger.holdings.findLast((holding) => holding.isolate === isolate);
    if (last !== undefined) {
      last.reportedAt = this.now;
    }
    ledger.holdings.push({
      isolate,
      cost: reply.credit - leaseRequest.spent,
      from: this.now,
      reportedAt: Number.POSITIVE_INFINITY,
    });
  }

  override onReplyReceived(isolate: Isolate, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const sent = this.findSentRequest(leaseRequest);
    if (
      sent === undefined ||
      reply.kind !== "granted" ||
      this.#awaited.get(leaseRequest.source) !== reply.seq
    ) {
      return;
    }
    this.#awaited.delete(leaseRequest.source);
    const { ledger, at } = sent;
    if (reply.credit > leaseRequest.credit) {
      this.#lastGrants.set(`${isolate.name} ${ledger.client}`, { sentAt: at, receivedAt: this.now });
    }
    if (typeof leaseRequest.codeLimit === "number" && leaseRequest.want.length > 0) {
      ledger.numberStoredAt = Math.min(ledger.numberStoredAt, this.now);
    }
  }

  override onLeaseRequestsReceived(_accounts: Accounts, leaseRequests: readonly LeaseRequest[]): void {
    for (const leaseRequest of leaseRequests) {
      this.#addRate(leaseRequest);
      this.findLedger(leaseRequest.key)?.held.recordRequest(leaseRequest, this.now);
    }
  }

  override onCommandExecuted(_owner: Owner, { command }: ExecutedCommand): void {
    this.#addRate(command);
  }

  #addRate({ key, rule, codeLimit }: LeaseRequest | Command): void {
    const isNumber = typeof codeLimit === "number";
    this.findLedger(key)?.rates.push({
      limit: isNumber ? codeLimit : rule.limit,
      isNumber,
      from: this.now,
      until: Number.POSITIVE_INFINITY,
    });
  }

  override onCommandDurable({ clock }: Owner, done: ExecutedCommand): void {
    const { command, reply, at } = done;
    const { action, key } = command;
    const ledger = this.findLedger(key);
    if (ledger === undefined || "error" in reply) {
      return;
    }
    if (action.kind === "refund") {
      this.#addRefund(ledger, action.cost, done);
    }
    if (action.kind === "unblock") {
      ledger.resets.push(at);
    }
    if (action.kind === "adjust" && !ledger.adjustments.has(action.id)) {
      ledger.adjustments.set(action.id, done);
      this.#addAdjustment(ledger, action, done, clock.aheadMs);
    }
    if (action.kind !== "override") {
      return;
    }
    const last = ledger.overrides.at(-1);
    if (last !== undefined) {
      last.replacedAt = this.now;
    }
    const until = action.limit === null ? at : action.until - clock.aheadMs;
    ledger.overrides.push({
      limit: action.limit ?? undefined,
      from: at,
      until,
      replacedAt: Number.POSITIVE_INFINITY,
    });
  }

  #addRefund(ledger: Ledger, cost: number, { at }: ExecutedCommand): void {
    const { hi, lo } = ledger.tag;
    const mayBeLost = ({ isolate, from, reportedAt }: Holding): boolean =>
      (reportedAt > at && !this.hasReceived(isolate, from, Number.POSITIVE_INFINITY)) ||
      this.#evictions.get(isolate)?.has(`${hi} ${lo}`) === true;
    ledger.refunds.push({ at, cost, lost: ledger.holdings.filter(mayBeLost).map(({ isolate }) => isolate) });
  }

  /** @param aheadMs how far the owner's clock is ahead */
  #addAdjustment(ledger: Ledger, { type, amount }: Adjustment, done: ExecutedCommand, aheadMs: number): void {
    const { at } = done;
    if (type === "refund") {
      this.#addRefund(ledger, amount, done);
    } else if (type === "set-count") {
      ledger.resets.push(at);
      ledger.setCounts.push({ at, storedAt: this.now, cost: amount });
    } else {
      const periodEnd = this.getPeriod(ledger, at + aheadMs).end;
      const until = periodEnd - aheadMs;
      const joinedUntil = Math.max(periodEnd, ...ledger.topUps.map((other) => other.periodEnd)) - aheadMs;
      ledger.topUps.push({ amount, from: at, storedAt: this.now, until, periodEnd, joinedUntil });
    }
  }
}

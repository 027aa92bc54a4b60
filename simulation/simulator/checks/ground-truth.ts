/**
 * The ground truth: every request and its outcome, observed from outside. Checkers compare the core's state with it.
 */

import { getCalendarWindow } from "../../../shared/calendar.ts";
import type { Client } from "../../../shared/isolate/clients/client.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { Account } from "../../../shared/owner/account.ts";
import { type Accounts, getAccountName } from "../../../shared/owner/accounts.ts";
import type { RuleChange } from "../../../shared/protocol/change.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import type { LeaseReply, LeaseRequest } from "../../../shared/protocol/messages.ts";
import { getLocalAllowance } from "../../../shared/rules/bounds/bound.ts";
import { getOwnerName } from "../../../shared/rules/ids/owner-name.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../shared/rules/window-alignment.ts";
import { epochMs, NEVER, type WindowAlignment } from "../../../shared/time.ts";
import type { Clock } from "../clock.ts";
import type { Isolate } from "../isolate.ts";
import { Observer } from "../observer.ts";
import type { ExecutedCommand, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import type { World } from "../world.ts";
import { ChangeHistory, type Limit } from "./change-history.ts";
import { CommandHistory, type StandingOrders } from "./command-history.ts";
import { HeldQuota } from "./held-quota.ts";

/** The charge of one allowed request under one rule. */
export interface AllowedRequest {
  /** Virtual time, ms. */
  readonly at: number;
  readonly cost: number;
  readonly isolate: Isolate;
  /** How often the isolate had evicted the client before, or −1 if its table had no slot for the client. */
  readonly generation: number;
  /** False if `on_failure` allowed the request. */
  readonly isCovered: boolean;
  readonly waited: boolean;
  readonly arrivedAt: number;
  /** When the request arrived. */
  readonly cameAt: number;
}

/** One request under one rule, whatever its outcome. */
export interface RequestRecord {
  readonly request: Request;
  readonly cost: number;
  readonly from: number;
  /** When it was decided; infinity before. */
  until: number;
  isAdmitted: boolean;
}

/** One client under one rule. */
export class ClientHistory {
  readonly rule: Rule;
  readonly ruleIndex: number;
  readonly client: string;
  /** The client's hashed key, and the name of its account at the owner. */
  readonly key: string;
  readonly account: string;
  /** Ordered by time. */
  readonly admissions: AllowedRequest[] = [];
  /** Ordered by time. */
  readonly requests: RequestRecord[] = [];
  readonly orders: CommandHistory;
  readonly changes: ChangeHistory;
  readonly held: HeldQuota = new HeldQuota();
  readonly #tagLo: number;

  constructor(
    rule: Rule,
    ruleIndex: number,
    client: string,
    key: string,
    tagLo: number,
    changes = new ChangeHistory(rule),
  ) {
    this.changes = changes;
    this.rule = rule;
    this.ruleIndex = ruleIndex;
    this.client = client;
    this.key = key;
    this.account = `${rule.ruleId}.${key}`;
    this.#tagLo = tagLo;
    this.orders = new CommandHistory(rule);
  }

  getAlignmentAt(time: number): WindowAlignment {
    return getWindowAlignment(this.rule, this.#tagLo, epochMs(time));
  }

  /** Returns the virtual time from which usage counts in an isolate with this clock. */
  getWindowStart(clock: Clock, time: number): number {
    const { window, calendar } = this.rule;
    if (calendar === undefined) {
      return time - window;
    }
    return getCalendarWindow(calendar, epochMs(Math.floor(time + clock.aheadMs))).start - clock.aheadMs;
  }

  /**
   * Lists the virtual times at which a clock was set back into a calendar period that had ended. The isolate has
   * dropped that period's usage by then, and gets its local allowance again.
   */
  listPeriodRestarts({ steps }: Clock): readonly number[] {
    const { calendar } = this.rule;
    if (calendar === undefined) {
      return [];
    }
    const getWindow = (time: number): number => getCalendarWindow(calendar, epochMs(Math.floor(time))).index;
    return steps
      .filter(({ at, before, since }) => getWindow(at + since) < getWindow(at + before))
      .map(({ at }) => at);
  }

  getCost({ cost }: Request): number {
    return this.rule.cost * cost;
  }
}

/** Clocks have a resolution of 1 ms, so a duration may be off by one at either end. */
export const CLOCK_ROUNDING_MS = 2;

/**
 * An announcement takes this much longer than the network: the owner's write, the hub's batching, and about 50 ms of
 * jitter.
 */
const HANDLING_MS = 100;

export class GroundTruth extends Observer {
  readonly world: World;
  /** By rule. */
  readonly ruleChanges: readonly ChangeHistory[];
  /** The names of the rules that are written with `exact = true`. */
  readonly #exactRules: readonly string[];
  #maxLatencyMs: number | undefined;
  readonly #byClient = new Map<string, ClientHistory>();
  readonly #byAccount = new Map<string, ClientHistory>();
  /** How often each isolate has evicted a client, by rule and tag. */
  readonly #forgotten = new Map<Isolate, Map<string, number>>();
  /** When each isolate last had no connection to its hub. */
  readonly #getLastDisconnectedAt = new Map<Isolate, number>();
  /** The newest rule change that a message has brought to each account since it was loaded. */
  readonly #deliveredChanges = new WeakMap<Account, number>();
  /** The orders that were durable when each account was loaded, and those that it has executed since. */
  readonly #standingOrders = new WeakMap<Account, StandingOrders>();

  /** @param definitions the world's rules as they are written */
  constructor(world: World, definitions: readonly object[] = []) {
    super();
    this.world = world;
    this.#exactRules = definitions.flatMap((definition: { exact?: boolean }, index) =>
      definition.exact === true ? (world.rules[index]?.name ?? []) : [],
    );
    this.ruleChanges = world.rules.map((rule) => new ChangeHistory(rule));
  }

  /** Returns T − 1 + N, the cost that an isolate may allow without a grant. It is 0 for an exact rule, whatever the parser made of it. */
  getUnreportedAllowance(rule: Rule): number {
    return this.#exactRules.includes(rule.name) ? 0 : getLocalAllowance(rule);
  }

  /** The highest one-way latency between two places, or between a place and a hub. */
  get maxLatencyMs(): number {
    this.#maxLatencyMs ??= this.world.maxLatencyMs;
    return this.#maxLatencyMs;
  }

  /** The time for an announcement to reach all isolates, and for their responses to reach the owner. */
  get propagationMs(): number {
    return this.maxLatencyMs * 3 + HANDLING_MS;
  }

  /** Returns when an isolate last had no hub connection. An isolate that is still connecting counts as disconnected. */
  getLastDisconnectedAt(isolate: Isolate): number {
    return isolate.isConnected ? (this.#getLastDisconnectedAt.get(isolate) ?? 0) : this.world.scheduler.now;
  }

  override onStep(): void {
    const { isolates, scheduler } = this.world;
    for (const isolate of isolates) {
      if (!isolate.isConnected) {
        this.#getLastDisconnectedAt.set(isolate, scheduler.now);
      }
    }
  }

  override onCommandSent(rule: number, client: string, _action: CommandAction): void {
    this.of(rule, client);
  }

  override onRuleChangeMade(change: RuleChange): void {
    this.#findChanges(change)?.made.push({ change, at: this.world.scheduler.now });
  }

  override onRuleChangeReceived(isolate: Isolate, change: RuleChange): void {
    this.#findChanges(change)?.recordDelivery(isolate, change, this.world.scheduler.now);
  }

  override onLeaseRequestsReceived(accounts: Accounts, leaseRequests: readonly LeaseRequest[]): void {
    for (const leaseRequest of leaseRequests) {
      this.byAccount(getAccountName(leaseRequest))?.held.recordRequest(
        leaseRequest,
        this.world.scheduler.now,
      );
    }
    for (const account of accounts.values()) {
      for (const { key, change } of leaseRequests) {
        if (change !== undefined && key === account.key) {
          this.#deliveredChanges.set(account, Math.max(change.id, this.getDeliveredChange(account)));
        }
      }
    }
  }

  override onReplySent(_owner: Owner, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const history = this.byAccount(getAccountName(leaseRequest));
    history?.held.recordReply(leaseRequest, reply, this.world.scheduler.now);
  }

  /** Returns the id of the newest rule change that has reached an account since it was loaded, or 0. */
  getDeliveredChange(account: Account): number {
    return this.#deliveredChanges.get(account) ?? 0;
  }

  #findChanges({ ruleVersion }: RuleChange): ChangeHistory | undefined {
    return this.ruleChanges[this.world.rules.findIndex(({ ruleId }) => ruleId === ruleVersion)];
  }

  /** Lists the limits of a client's rule that may apply to an isolate between two times. */
  listLimits(history: ClientHistory, isolate: Isolate, from: number, until: number): readonly Limit[] {
    const clocks = [isolate.clock, this.findOwner(history)?.clock];
    const maxErrorMs = clocks.reduce((sum, clock) => sum + (clock?.maxErrorMs ?? 0), CLOCK_ROUNDING_MS);
    return history.changes.limits(isolate, from, until, maxErrorMs);
  }

  override onAccountLoaded(_owner: Owner, account: Account): void {
    const orders = this.findHistory(account)?.orders.standing;
    if (orders !== undefined) {
      this.#standingOrders.set(account, orders);
    }
  }

  override onCommandExecuted(_owner: Owner, { command, reply, account }: ExecutedCommand): void {
    const history = this.byAccount(getAccountName(command));
    if (history !== undefined && account !== undefined && "result" in reply) {
      this.#standingOrders.set(
        account,
        history.orders.apply(this.getStandingOrders(account), command.action),
      );
    }
  }

  getStandingOrders(account: Account): StandingOrders {
    return this.#standingOrders.get(account) ?? { banEnd: NEVER };
  }

  override onCommandDurable({ clock }: Owner, { command, reply, at }: ExecutedCommand): void {
    const history = this.byAccount(getAccountName(command));
    if (history === undefined || "error" in reply) {
      return;
    }

    const { held, orders, rule } = history;
    const since = at - rule.window - this.getErrorSince(history, at - 2 * rule.window) - CLOCK_ROUNDING_MS;
    orders.take(command.action, { at, granted: held.getAt(at, since).reserved }, clock.aheadMs);
    if (command.action.kind === "reset" || command.action.kind === "unblock") {
      held.forgive(at);
    }
  }

  of(ruleIndex: number, client: string): ClientHistory {
    const name = `${ruleIndex} ${client}`;
    const known = this.#byClient.get(name);
    if (known !== undefined) {
      return known;
    }
    const rule = this.world.rules[ruleIndex];
    const hasher = this.world.hashers[ruleIndex];
    if (rule === undefined || hasher === undefined) {
      throw new RangeError(`there is no rule ${ruleIndex}`);
    }
    hasher.tag(client);
    const history = new ClientHistory(
      rule,
      ruleIndex,
      client,
      hasher.hash(client),
      hasher.lo,
      this.ruleChanges[ruleIndex],
    );
    this.#byClient.set(name, history);
    this.#byAccount.set(history.account, history);
    return history;
  }

  byAccount(name: string): ClientHistory | undefined {
    return this.#byAccount.get(name);
  }

  findHistory({ policy, key }: Account): ClientHistory | undefined {
    return this.byAccount(getAccountName({ rule: policy, key }));
  }

  all(): Iterable<ClientHistory> {
    return this.#byClient.values();
  }

  findOwner({ rule, key }: ClientHistory): Owner | undefined {
    return this.world.owners.get(getOwnerName(rule, key));
  }

  /** Returns the maximum error of the durations that a client's owner and isolates have measured since then. */
  getErrorSince(history: ClientHistory, time: number): number {
    const owner = this.findOwner(history)?.clock.getErrorSince(time) ?? 0;
    const isolates = new Set(history.admissions.filter(({ at }) => at >= time).map(({ isolate }) => isolate));
    return owner + Math.max(0, ...Array.from(isolates, ({ clock }) => clock.getErrorSince(time)));
  }

  /** An isolate's record of a client, if it has one. */
  findRecord({ clients }: Isolate, { rule, key }: ClientHistory): Client | undefined {
    for (const client of clients.records()) {
      if (client.key === key && client.rule === rule) {
        return client;
      }
    }
    return undefined;
  }

  getGeneration(isolate: Isolate, history: ClientHistory): number {
    const { hi, lo } = this.#getTag(history.ruleIndex, history.client);
    const { table } = isolate.clients;
    const isKept = [...table.slots()].some((slot) => table.isAt(slot, hi, lo));
    return isKept ? this.countEvictions(isolate, history) : -1;
  }

  /** Returns how often an isolate has evicted a client. */
  countEvictions(isolate: Isolate, { ruleIndex, client }: ClientHistory): number {
    const { hi, lo } = this.#getTag(ruleIndex, client);
    return this.#forgotten.get(isolate)?.get(`${ruleIndex} ${hi} ${lo}`) ?? 0;
  }

  #getTag(ruleIndex: number, client: string): { readonly hi: number; readonly lo: number } {
    const hasher = this.world.hashers[ruleIndex];
    hasher?.tag(client);
    return { hi: hasher?.hi ?? 0, lo: hasher?.lo ?? 0 };
  }

  /** Counts evictions by wrapping the one method that removes an entry from an isolate's table. */
  #watch(isolate: Isolate): Map<string, number> {
    const forgotten = new Map<string, number>();
    const { table } = isolate.clients;
    const remove = table.remove.bind(table);
    table.remove = (slot, now) => {
      const { hi, lo } = table.getTag(slot);
      const name = `${table.getRuleIndex(slot)} ${hi} ${lo}`;
      forgotten.set(name, (forgotten.get(name) ?? 0) + 1);
      remove(slot, now);
    };
    return forgotten;
  }

  override onArrival(request: Request): void {
    const { isolate, client, rules } = request;
    if (!this.#forgotten.has(isolate)) {
      this.#forgotten.set(isolate, this.#watch(isolate));
    }
    for (const index of rules) {
      const history = this.of(index, client);
      history.requests.push({
        request,
        cost: history.getCost(request),
        from: request.at,
        until: Number.POSITIVE_INFINITY,
        isAdmitted: false,
      });
    }
  }

  /**
   * Lists the rules that charge a request. If it is allowed, those are all its rules except a shadow rule that would
   * have rejected it.
   */
  listChargedRules({ rules }: Request, { admitted, rule, retryAt }: Decision): readonly number[] {
    return rules.filter((index) => admitted && (retryAt === NEVER || this.world.rules[index] !== rule));
  }

  override onDecision(request: Request, decision: Decision): void {
    const { isolate, client, rules } = request;
    for (const index of rules) {
      const history = this.of(index, client);
      const asked = history.requests.find((one) => one.request === request);
      const isCounted = this.listChargedRules(request, decision).includes(index);
      if (asked !== undefined) {
        asked.until = this.world.scheduler.now;
        asked.isAdmitted = isCounted;
      }
      if (!isCounted) {
        continue;
      }
      history.admissions.push({
        at: this.world.scheduler.now,
        cost: history.getCost(request),
        isolate,
        generation: this.getGeneration(isolate, history),
        isCovered: decision.degraded?.includes(history.rule) !== true,
        waited: request.waited,
        arrivedAt: request.at,
        cameAt: request.at,
      });
    }
  }
}

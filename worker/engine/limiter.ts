/**
 * The limiter of one isolate. It holds the compiled rules, the clients that the isolate knows, and its
 * connections to owners and to the hub.
 *
 *    an HTTP request ─▶ decide: match rules ─┐                    ┌─▶ rejected
 *                                            ├─▶ decideWithRules ─┤
 *    a caller's keys (api/named-keys.ts) ────┘                    └─▶ allowed ─▶ charge, by the response (settle.ts)
 *
 * A decision needs no I/O if the isolate has a lease or local allowance left, or knows that the client is
 * blocked. Otherwise the request waits for the client's owner (owners/owner-client.ts). Another request may
 * already have sent the lease request. The first requests of a new isolate also wait for its hub.
 *
 * The limiter observes nothing itself. It reports its events to plug-ins (plugin-runner.ts).
 */

import { type Env, isEnabled } from "../../platform/env.ts";
import { sleep } from "../../platform/timer.ts";
import type { ClientCalendar } from "../../shared/calendar.ts";
import type { BannedNetworks } from "../../shared/isolate/banned-networks.ts";
import type { Client } from "../../shared/isolate/client.ts";
import type { TableSize } from "../../shared/isolate/client-table.ts";
import { ClientStore } from "../../shared/isolate/clients.ts";
import { createRefusal, type Decision } from "../../shared/isolate/decision.ts";
import { isCustomerQuota, PreflightGuard } from "../../shared/isolate/preflights.ts";
import { type Meter, RequestDecider, type WaitingRequest } from "../../shared/isolate/request-decider.ts";
import type { Reservation } from "../../shared/isolate/reservation.ts";
import { isQuotaExhausted } from "../../shared/isolate/view.ts";
import { hex64 } from "../../shared/keys/hash.ts";
import { getSecretId, KeyHasher, type KeyMessage } from "../../shared/keys/key.ts";
import { getRegion, type Region } from "../../shared/places/region.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import type { RequestLimit } from "../../shared/protocol/limit.ts";
import type { RequestAttributes } from "../../shared/request/attributes.ts";
import { isBarePreflight } from "../../shared/request/preflight.ts";
import { compileMatcher, type Matcher, type NetworkCheck } from "../../shared/rules/match.ts";
import { type CountedRequest, KeyExtractor, ParsedRequest } from "../../shared/rules/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { RuleSet } from "../../shared/rules/rule-set.ts";
import { type EpochMs, epochMs, NEVER } from "../../shared/time.ts";
import { HiddenIpWarnings } from "../http/hidden-ip-warnings.ts";
import { UnreadCostWarnings } from "../http/unread-costs.ts";
import { WaitQueue, type WaitQueueResult } from "../http/wait-queue.ts";
import { listResponseHolds, mayNeedHold, type ResponseHold } from "./credits/response-holds.ts";
import { UnusedCredits } from "./credits/unused-credits.ts";
import { DegradedLog } from "./degraded-log.ts";
import { CATCH_UP_POLL_MS, HubConnection } from "./hub/connection.ts";
import { Outbox } from "./hub/outbox.ts";
import { KeyLabels } from "./key-labels.ts";
import { getCurrentPop, readLocation, UNKNOWN_POP } from "./location.ts";
import { lacksLocation, reportLocationRules } from "./location-rules.ts";
import { DeferredRequests } from "./owners/deferred-requests.ts";
import { OwnerClient } from "./owners/owner-client.ts";
import type { WaitUntilContext } from "./owners/wait-until.ts";
import type { IsolateHooks, UsageRecorder } from "./plugin-hooks.ts";
import { type LimiterPlugins, PluginRunner } from "./plugin-runner.ts";
import type { RuleUses } from "./rule-uses.ts";
import type { DerivedSecrets } from "./secret.ts";

/** Overrides from application code for how a request is counted. */
export interface CountingOverrides {
  /** The number of requests that this one counts as. The default is 1. */
  readonly cost?: number | ((ruleIndex: number) => number) | undefined;
  /** Returns a key that replaces the rule's `key`, or `undefined` to use the rule's. */
  readonly keyOf?: ((ruleIndex: number) => string | undefined) | undefined;
  /** The request's own limits by rule index. `rulesFor` fills them in. */
  readonly limits?: ReadonlyMap<number, RequestLimit> | undefined;
  /** The calendars with the request's anchors, by rule index. `rulesFor` fills them in. */
  readonly calendars?: ReadonlyMap<number, ClientCalendar> | undefined;
  /**
   * Calls the application's callbacks and returns the rules that then decide the request. Returns a promise
   * if a callback is asynchronous. The keys are available from `keyOf` once it resolves.
   */
  readonly rulesFor?: ((set: RuleSet, requested: ParsedRequest) => RuleSet | Promise<RuleSet>) | undefined;
}

/**
 * The client's connection, usually the request itself. Only a queued request reads `signal`, which is created
 * on first use.
 */
export interface ClientConnection {
  readonly signal: AbortSignal;
}

/** Removes the rules under which an earlier middleware has counted the request. */
export interface RuleFilter {
  selectUncounted(set: RuleSet, requested: ParsedRequest): RuleSet;
}

/** The request header that tells the handler or origin under which rules the client has reached `warn_at`. */
export const NEAR_LIMIT_HEADER = "x-near-limit";

/** The size of the client table of an additional limiter. It takes at most 1.3 MB. */
export const SMALL_TABLE: TableSize = { sets: 4_096 };

const NO_OVERRIDES: CountingOverrides = {};

const notifyUnmatched = (hooks: IsolateHooks): void => hooks.onUnmatched?.();

/** A rule's limiter, and the rule's index in it. */
export interface LocatedRule {
  readonly limiter: Limiter;
  readonly localIndex: number;
  /** Set if several limiters are combined: whether any of them counts the rule by the key that a function returns. */
  readonly hasKeyFunction?: boolean;
}

/** The rules of one limiter, or of all limiters of a Worker (worker-rules.ts). */
export interface RuleHost {
  readonly rules: readonly Rule[];
  locate(index: number): LocatedRule;
}

let precompiled:
  | { readonly rules: readonly Rule[]; readonly enforce: boolean; readonly match: Matcher }
  | undefined;

/** Compiles the matcher in advance, for a limiter that will get these same rules. */
export function precompileRules(rules: readonly Rule[], env: Env): void {
  const enforce = isEnabled(env.ENFORCE, true);
  precompiled = { rules, enforce, match: compileMatcher(rules, enforce) };
}

export class Limiter implements RuleHost {
  readonly rules: readonly Rule[];
  /** The request headers that the limiter sets for the origin: those of `tag` actions, and `x-near-limit`. */
  readonly tagHeaders: readonly string[];
  /** The region whose hub this isolate listens to. */
  region: Region = getRegion(undefined, undefined);
  /** What `region` is based on: no request yet, only requests without a location, or a location. */
  #located: "never" | "unknown" | "yes" = "never";
  #hasReportedLocationRules = false;
  /** The isolate's id: 64 random bits as hex. */
  readonly isolate: string;
  /** This isolate's clients, both below and above the threshold. */
  readonly clients: ClientStore;
  readonly keyLabels: KeyLabels;
  readonly #requests: RequestDecider;
  #match: Matcher;
  readonly #enforce: boolean;
  readonly #owners: OwnerClient;
  readonly #deferred: DeferredRequests;
  readonly #preflights: PreflightGuard;
  readonly unusedCredits: UnusedCredits;
  readonly #waitQueue: WaitQueue;
  readonly #hubConnection: HubConnection;
  readonly #degradedLog: DegradedLog;
  readonly #plugins: PluginRunner;
  readonly #outbox: Outbox;
  /** The key and cost extractor of each rule. */
  readonly keyExtractors: readonly KeyExtractor[];
  /** The empty rule set. Calls that name their rules build their sets from it. */
  noRules: RuleSet;
  /** The request that is being decided. The object is reused for every request. */
  readonly #currentRequest: ParsedRequest;
  /** Meters usage for rules with `usage`. It is `undefined` if no rule has that option, or without the plug-in. */
  readonly usage: UsageRecorder | undefined;
  /** The part of `usage` that is called during a decision. */
  readonly meter: Meter | undefined;
  /** `undefined` without the metrics plug-in. */
  readonly retractDecision: IsolateHooks["retractDecision"];
  /** False for a limiter that receives no announcements. */
  hasHub = true;
  /** False for a limiter that never connects, such as one with a plug-in's own rules. */
  #usesHub = false;
  readonly #hiddenIpWarnings = new HiddenIpWarnings();
  readonly unreadCosts: UnreadCostWarnings = new UnreadCostWarnings(() =>
    this.#plugins.emit((hooks) => hooks.onUnreadCost?.()),
  );
  /** What the middlewares do with the rules. */
  uses: RuleUses | undefined;
  /**
   * Construct it within a request, because it generates random numbers.
   * @param table the size of the client table, if it should be smaller than the default
   */
  constructor(
    env: Env,
    rules: readonly Rule[],
    secrets: DerivedSecrets,
    plugins: LimiterPlugins,
    table?: TableSize,
    random: Uint32Array = crypto.getRandomValues(new Uint32Array(3)),
  ) {
    const enforce = isEnabled(env.ENFORCE, true);
    this.rules = rules;
    this.#enforce = enforce;
    this.tagHeaders = [
      ...new Set(rules.flatMap(({ action }) => (action.kind === "tag" ? [action.header] : []))),
      ...(rules.some(({ warnAt }) => warnAt !== undefined) ? [NEAR_LIMIT_HEADER] : []),
    ];
    this.#match =
      precompiled?.rules === rules && precompiled.enforce === enforce
        ? precompiled.match
        : compileMatcher(rules, enforce);
    this.noRules = RuleSet.empty(rules, enforce);
    this.isolate = hex64(random[0] ?? 0, random[1] ?? 0);
    this.clients = new ClientStore({
      isolate: this.isolate,
      seed: random[2] ?? 0,
      pop: UNKNOWN_POP,
      rules,
      hashers: rules.map((rule) => new KeyHasher(secrets.keys, rule.version)),
      ...(table !== undefined && { table }),
    });
    this.keyExtractors = rules.map((rule) => new KeyExtractor(rule));
    this.#currentRequest = new ParsedRequest(this.keyExtractors, this.#isSpent);
    this.keyLabels = new KeyLabels(this.clients, env.KEY_DISPLAY);
    const { getLabel } = this.keyLabels;
    this.#degradedLog = new DegradedLog(this.clients);
    const runner = new PluginRunner(plugins, {
      env,
      isolate: this.isolate,
      clients: this.clients,
      labels: this.keyLabels,
      secrets,
      degraded: this.#degradedLog,
      getDisconnectedMs: (now) => this.#hubConnection.getDisconnectedMs(now),
    });
    this.#plugins = runner;
    this.usage = runner.usage;
    this.meter = runner.meter;
    this.retractDecision = runner.retractDecision;
    this.#requests = new RequestDecider(this.clients, {
      enforce,
      ...(runner.meter !== undefined && { meter: runner.meter }),
      ...(runner.audit !== undefined && { isSampled: runner.audit.isSampled }),
      ...(getLabel !== undefined && { getLabel }),
    });
    this.#owners = new OwnerClient(
      env,
      (...args) => runner.emit((hooks) => hooks.onOwnerReply?.(...args)),
      (request) => this.#hubConnection.onLeaseRequest(request),
    );
    this.#deferred = new DeferredRequests(this.clients, this.#owners);
    this.#preflights = new PreflightGuard(rules);
    this.unusedCredits = new UnusedCredits(env, this);
    this.#waitQueue = new WaitQueue(env);
    this.#outbox = new Outbox(runner.channels);
    this.#hubConnection = new HubConnection(
      this.clients,
      this.#owners,
      env,
      this.#outbox,
      {
        onUnblock: (...args) => runner.emit((hooks) => hooks.onUnblock?.(...args)),
        onAnnouncements: (count) => runner.emit((hooks) => hooks.onAnnouncements?.(count)),
        onWatched: (...args) => runner.emit((hooks) => hooks.onWatched?.(...args)),
        onRuleChanges: (...args) => this.applyRuleChanges(...args),
      },
      // Hubs notice a rotation of KEY_SECRET by these. `tables` selects the format of the banned networks.
      `&tables&secret=${getSecretId(secrets.keys)}&rule=${encodeURIComponent(rules[0]?.name ?? "")}`,
    );
  }

  /**
   * Reads a request's keys and cost, matches it against the rules, and decides it. Returns `undefined` if no
   * rule matches. The decision is synchronous and needs no I/O if a lease or the local allowance covers the
   * request, or if the client is known to be blocked.
   * @param now the request's arrival time
   */
  decide(
    attributes: RequestAttributes,
    now: EpochMs,
    ctx: WaitUntilContext,
    { cost = 1, keyOf, limits, calendars, rulesFor }: CountingOverrides = NO_OVERRIDES,
    connection?: ClientConnection,
    filter?: RuleFilter,
  ): Decision | undefined | Promise<Decision | undefined> {
    const requested = this.#currentRequest.read(attributes, cost, keyOf, limits, calendars);
    if (requested.hiddenIpCause !== undefined) this.#hiddenIpWarnings.warnOnce(requested.hiddenIpCause);
    const set = this.#match(attributes, requested.client, this.isNetworkBanned);
    const effectiveRules = rulesFor?.(set, requested) ?? set;
    if (effectiveRules instanceof RuleSet)
      return this.#decideUncounted(effectiveRules, requested, now, ctx, connection, filter);
    // `requested` is reused for other requests in the meantime.
    const copy = requested.copy();
    return effectiveRules.then((rules) =>
      this.#decideUncounted(rules, copy, epochMs(Date.now()), ctx, connection, filter),
    );
  }

  #decideUncounted(
    matched: RuleSet,
    requested: ParsedRequest,
    now: EpochMs,
    ctx: WaitUntilContext,
    connection: ClientConnection | undefined,
    filter: RuleFilter | undefined,
  ): Decision | undefined | Promise<Decision | undefined> {
    const set = filter?.selectUncounted(matched, requested) ?? matched;
    // The metrics must not report a request that is already counted as unmatched.
    if (set !== matched && set.isEmpty) return undefined;
    const attributes = requested.attributes as RequestAttributes;
    if (!isBarePreflight(attributes) || set.refusedBy || this.networks.decide(set.enforced, requested, now))
      return this.decideWithRules(set, requested, now, ctx, connection);
    const counting = set.indexes
      .filter(
        (index) =>
          !isCustomerQuota(
            this.keyExtractors[index] as KeyExtractor,
            attributes,
            requested.isSetByCode(index),
          ),
      )
      .reduce((rules, index) => rules.withRule(index), this.noRules);
    const rule = set.enforced.find((enforced) => !counting.enforced.includes(enforced));
    const flood = rule && this.#preflights.count(rule, requested.client.format(rule.ipv6Prefix) ?? "", now);
    if (!flood) return this.decideWithRules(counting, requested, now, ctx, connection);
    this.reportDecision({ ...flood, rule }, set, requested, ctx);
    return flood;
  }

  /** Decides a request under the rules that match it. Returns `undefined` if there are none. */
  decideWithRules(
    set: RuleSet,
    requested: CountedRequest,
    now: EpochMs,
    ctx: WaitUntilContext,
    connection?: ClientConnection,
  ): Decision | undefined | Promise<Decision | undefined> {
    if (set.refusedBy || !this.unusedCredits.mayExist(set.indexes, requested))
      return this.#decideOnce(set, requested, now, ctx, connection);
    const copy = requested.copy();
    const decide = () => this.#decideAgain(set, copy, ctx, connection);
    return this.unusedCredits.decide(set.indexes, copy, ctx, decide);
  }

  #decideOnce(
    set: RuleSet,
    requested: CountedRequest,
    now: EpochMs,
    ctx: WaitUntilContext,
    connection: ClientConnection | undefined,
  ): Decision | undefined | Promise<Decision | undefined> {
    if (set.isEmpty) {
      this.#plugins.emit(notifyUnmatched);
      return undefined;
    }
    if (set.refusedBy !== undefined)
      return this.#afterDecision(createRefusal(set.refusedBy), set, requested, now, ctx);
    const rejection = this.networks.decide(set.enforced, requested, now);
    if (rejection !== undefined) {
      const caughtUp = this.catchUp(ctx);
      if (caughtUp === undefined) return this.#rejectNetwork(rejection, set, requested, now, ctx);
      const copy = requested.copy();
      return caughtUp.then(() => this.#decideAgain(set, copy, ctx, connection));
    }
    const waitsUntil = this.#hubConnection.firstFrame.join(set.enforced, now);
    if (waitsUntil !== NEVER) {
      const decided = this.#decideAfterFirstFrame(set, requested.copy(), now, waitsUntil, ctx, connection);
      ctx.waitUntil(decided);
      return decided;
    }
    const holds = listResponseHolds(this, set, requested, now);
    if (holds !== undefined) {
      const decided = this.#decideWithHolds(holds, set, requested.copy(), now, ctx, connection);
      ctx.waitUntil(decided);
      return decided;
    }
    const outcome = this.#requests.decide(set, requested, now);
    this.keyLabels.remember(set, requested);
    if (
      outcome.kind === "decided" &&
      outcome.overLimitPart === undefined &&
      outcome.deferredPart === undefined
    )
      return this.#afterDecision(outcome, set, requested, now, ctx);
    // The request waits, and `requested` is reused for the next one: copy it.
    const decided = this.#waitForDecision(outcome, set, requested.copy(), now, ctx, connection);
    // A request must be decided even if its client disconnects, because other requests may be queued behind
    // it.
    ctx.waitUntil(decided);
    return decided;
  }

  async #decideWithHolds(
    holds: readonly ResponseHold[],
    set: RuleSet,
    requested: CountedRequest,
    since: EpochMs,
    ctx: WaitUntilContext,
    connection: ClientConnection | undefined,
  ): Promise<Decision> {
    const results = await Promise.all(holds.map((hold) => this.#waitQueue.hold(...hold, ctx)));
    const quotas = results.flatMap(({ slotQuota }) => slotQuota ?? []);
    const outcome = this.#requests.decide(set, requested, epochMs(Date.now()), quotas);
    this.keyLabels.remember(set, requested);
    // The reply to a report tells the isolate the client's quota for an outage, and whether it has credits at all.
    for (const [, { hash }] of holds) {
      const client = this.clients.findRecord(hash);
      if (client === undefined || client.lease.blocks.isFresh(since)) continue;
      client.lease.balance.scheduleReport(since);
      this.#owners.flush(client, ctx);
    }
    return this.#waitForDecision(outcome, set, requested, since, ctx, connection, results);
  }

  #rejectNetwork(
    rejection: Decision,
    set: RuleSet,
    requested: CountedRequest,
    now: EpochMs,
    ctx: WaitUntilContext,
  ): Decision {
    const index = this.rules.indexOf(rejection.rule);
    if (rejection.rule.usage) {
      const label = this.keyLabels.getLabel?.(requested, index);
      const calendar = requested.getCalendar?.(index);
      this.usage?.record(
        index,
        requested.getKey(index),
        label,
        requested.getCost(index),
        now,
        calendar,
        false,
      );
    }
    return this.#afterDecision(rejection, set, requested, now, ctx);
  }

  /** Under `missing = "skip"`, a rule covers a request without its key only while the request's network is banned. */
  #stillCovers(index: number, requested: CountedRequest): boolean {
    return (
      !(requested instanceof ParsedRequest) ||
      !this.keyExtractors[index]?.isSkipped(requested.attributes as RequestAttributes) ||
      this.isNetworkBanned(index, requested.client)
    );
  }

  readonly isNetworkBanned: NetworkCheck = (index, client) =>
    this.noRules
      .withRule(index)
      .enforced.some((rule) => this.networks.findByAddress(rule, client, Date.now()).length > 0);

  /** Decides a request that has waited for the hub, whose frame may have changed a rule's mode. */
  #decideAgain(
    { indexes }: RuleSet,
    requested: CountedRequest,
    ctx: WaitUntilContext,
    connection: ClientConnection | undefined,
  ): Decision | undefined | Promise<Decision | undefined> {
    const set = indexes
      .filter((index) => this.#stillCovers(index, requested))
      .reduce((rules, index) => rules.withRule(index), this.noRules);
    return this.#decideOnce(set, requested, epochMs(Date.now()), ctx, connection);
  }

  /** Decides one of a new isolate's first requests, which waits for the hub and for its owners at the same time. */
  async #decideAfterFirstFrame(
    set: RuleSet,
    requested: CountedRequest,
    since: EpochMs,
    until: EpochMs,
    ctx: WaitUntilContext,
    connection: ClientConnection | undefined,
  ): Promise<Decision | undefined> {
    // Only the hub's list shows whether the request needs a slot or a lease.
    if (set.enforced.some(mayNeedHold)) {
      await this.#hubConnection.waitForFirstFrame(until, ctx);
      return this.#decideAgain(set, requested, ctx, connection);
    }
    const prepared = this.#requests.prepare(set, requested, since);
    for (const client of prepared.due) this.#owners.flush(client, ctx);
    await this.#hubConnection.waitForFirstFrame(until, ctx);
    const now = epochMs(Date.now());
    if (this.#requests.isOutdated(prepared) || this.networks.decide(set.enforced, requested, now)) {
      this.#requests.abandon(prepared, now);
      const decided = this.#decideAgain(set, requested, ctx, connection);
      for (const client of prepared.due) this.#owners.flush(client, ctx);
      return decided;
    }
    const outcome = this.#requests.proceed(prepared, now);
    this.keyLabels.remember(set, requested);
    return this.#waitForDecision(outcome, set, requested, since, ctx, connection);
  }

  /** Waits for the hub of a new isolate, before a call that `decideWithRules` does not decide. */
  waitIfNew(rule: Rule, ctx: WaitUntilContext): Promise<void> | undefined {
    const until = this.#hubConnection.firstFrame.join([rule], epochMs(Date.now()));
    return until === NEVER ? undefined : this.#hubConnection.waitForFirstFrame(until, ctx);
  }

  get networks(): BannedNetworks {
    return this.#hubConnection.networks;
  }

  /**
   * Waits for what the isolate has missed while it was not connected to its hub, such as the end of a network's ban.
   * Returns `undefined` if there is nothing to wait for.
   */
  catchUp(ctx: WaitUntilContext): Promise<void> | undefined {
    this.listen(ctx);
    const wait = (): Promise<void> | undefined =>
      Date.now() < this.#hubConnection.catchesUpBy ? sleep(CATCH_UP_POLL_MS).then(wait) : undefined;
    return wait();
  }

  /** Waits for the owners' replies, and in the queue if a rule has `over = "wait"`. */
  async #waitForDecision(
    first: Decision | WaitingRequest,
    set: RuleSet,
    requested: CountedRequest,
    since: EpochMs,
    ctx: WaitUntilContext,
    connection: ClientConnection | undefined,
    queueResults: WaitQueueResult[] = [],
  ): Promise<Decision> {
    let outcome: Decision | WaitingRequest =
      first.kind === "waiting" ? { ...first, keyAndCost: requested } : first;
    // A request keeps its slots while it waits under another rule. Otherwise it would alternate between the queues.
    const decideAgain = (now: EpochMs): Decision | WaitingRequest => {
      const slotQuotas = queueResults.flatMap(({ slotQuota }) => slotQuota ?? []);
      return this.#requests.decide(set, requested, now, slotQuotas);
    };
    let queuedAt = since;
    for (;;) {
      while (outcome.kind === "waiting") {
        for (const client of outcome.due) this.#owners.flush(client, ctx);
        const isLikelyRejected = outcome.client.lease.blocks.wasBlocked(since);
        if (this.#hubConnection.holdsLease || isLikelyRejected) this.listen(ctx);
        await this.#owners.waitForReply(outcome, ctx);
        // The rule may have been changed while this isolate was not connected. Only a rejection waits for the hub to
        // report such changes.
        if (outcome.waiter.state === "denied") this.listen(ctx);
        while (outcome.waiter.state === "denied" && Date.now() < this.#hubConnection.catchesUpBy)
          await sleep(CATCH_UP_POLL_MS);
        outcome = this.#requests.resume(outcome, epochMs(Date.now()), Math.random());
      }
      if (outcome.deferredPart !== undefined) {
        outcome = await this.#deferred.retry(outcome, requested, queuedAt, ctx, decideAgain);
        if (outcome.kind === "waiting") continue;
      }
      if (outcome.overLimitPart === undefined) break;
      // Return what other rules had reserved before the request joins the queue.
      for (const client of outcome.due) this.#owners.flush(client, ctx);
      const queueResult = await this.#waitQueue.wait(outcome, queuedAt, ctx, connection?.signal, () =>
        this.listen(ctx),
      );
      if (queueResult === undefined) break;
      queueResults.push(queueResult);
      // A full queue grants its slots just before `wait_max`, which would leave no time for the next queue.
      if (queueResult.slotQuota !== undefined) queuedAt = epochMs(Date.now());
      outcome = decideAgain(epochMs(Date.now()));
    }
    for (const result of queueResults) result.settle(outcome);
    const now = epochMs(Date.now());
    const unmetered = outcome.overLimitPart ?? outcome.deferredPart;
    if (unmetered !== undefined && outcome.rule.usage) this.meter?.count(requested, unmetered, false, now);
    return this.#afterDecision(outcome, set, requested, now, ctx);
  }

  /** Runs after each decision. Sends the lease requests that are due, and notifies the plug-ins. */
  #afterDecision(
    decision: Decision,
    set: RuleSet,
    requested: CountedRequest,
    now: EpochMs,
    ctx: WaitUntilContext,
  ): Decision {
    for (const client of decision.due) this.#owners.flush(client, ctx);
    if (!decision.admitted || (decision.due.length > 0 && this.#hubConnection.holdsLease))
      this.listen(ctx, now);
    this.#degradedLog.recordDecision(decision, requested, now);
    this.#plugins.onDecision(decision, set, requested, now, ctx);
    this.#drainSamples(ctx);
    this.flushOutbox(now, ctx);
    return decision;
  }

  #drainSamples(ctx: WaitUntilContext): void {
    const { auditSamples, spreadSamples } = this.#requests;
    if (auditSamples.length > 0) this.#plugins.recordAuditSamples(auditSamples.splice(0));
    if (spreadSamples.length > 0)
      for (const sample of spreadSamples.splice(0)) this.#owners.sendSample(sample, this.clients, ctx);
  }

  /**
   * Settles the reservations of an allowed request. Returns the decision with updated quotas.
   * @param getCharge returns the final cost under a rule, given the reserved cost, or `undefined` to keep the
   *   reservation
   */
  charge(
    decision: Decision,
    getCharge: (rule: Rule, reserved: number) => number | undefined,
    ctx: WaitUntilContext,
  ): Decision {
    const now = epochMs(Date.now());
    const getCost = (rule: Rule, reserved: number, reservation: Reservation): number | undefined => {
      const cost = getCharge(rule, reserved);
      if (cost !== undefined) this.#waitQueue.settleSlot(reservation, cost, ctx);
      return cost;
    };
    const updated = this.#requests.onResponse(decision, getCost, now);
    for (const client of updated.due) this.#owners.flush(client, ctx);
    this.#drainSamples(ctx);
    this.flushOutbox(now, ctx);
    return updated;
  }

  locate(localIndex: number): LocatedRule {
    return { limiter: this, localIndex };
  }

  /** True if a middleware counts this rule by the key that a function returns. */
  hasKeyFunction(ruleName: string): boolean {
    return this.uses?.hasKeyFunction(ruleName) === true;
  }

  /** Records that a request was allowed because of an internal error. */
  recordFault(): void {
    this.#plugins.emit((hooks) => hooks.onFault?.());
  }

  /**
   * Connects to the hub if that is due. Called on every request, even if no rule matches it.
   * @param request `undefined` for a call without a request, which has no location
   */
  keepHubConnected(request: Request | undefined, now: EpochMs, ctx: WaitUntilContext): void {
    if (now >= this.clients.changeEndsAt) this.applyRuleChanges([], now);
    const isDue = this.#hubConnection.onRequest(now, ctx);
    if (request !== undefined && (isDue || this.#located === "never")) this.#locate(request);
    this.#usesHub = true;
    if (isDue) this.#hubConnection.ensureConnected(this.region, now, ctx);
  }

  /** Reading `request.cf` is expensive, and an isolate never moves, so reading it occasionally is enough. */
  #locate(request: Request): void {
    const { continent, longitude } = readLocation(request);
    this.clients.pop = getCurrentPop(request);
    if (!this.#hasReportedLocationRules && lacksLocation(request)) {
      this.#hasReportedLocationRules = true;
      reportLocationRules(this.rules);
    }
    if (this.#located === "yes") return;
    this.#located = continent === undefined ? "unknown" : "yes";
    this.region = getRegion(continent, longitude);
  }

  /**
   * Makes sure that even a low-traffic isolate is connected to its hub. Call it only before the response,
   * because a connection outlasts it.
   */
  listen(ctx: WaitUntilContext, now: EpochMs = epochMs(Date.now())): void {
    if (this.#usesHub) this.#hubConnection.ensureConnected(this.region, now, ctx);
  }

  /**
   * Called for a request to the dashboard or the API. The isolate then reports its counts without the delay
   * of a low-traffic isolate.
   */
  onOperatorRequest(ctx: WaitUntilContext): void {
    const now = epochMs(Date.now());
    this.#plugins.emit((hooks) => hooks.onWatched?.(now, [], now));
    if (this.#hubConnection.onObserved(now)) this.listen(ctx, now);
  }

  /** Applies rule changes, and ends those that have expired. */
  protected applyRuleChanges(changes: readonly RuleChange[], now: EpochMs): void {
    if (!this.clients.applyChanges(changes, now)) return;
    const { modes } = this.clients;
    this.#match = compileMatcher(this.rules, this.#enforce, modes);
    this.noRules = RuleSet.empty(this.rules, this.#enforce, modes);
  }

  /** Notifies the plug-ins of a decision that was made elsewhere. It is `undefined` if no rule counts the request. */
  reportDecision(
    decision: Decision | undefined,
    set: RuleSet,
    requested: CountedRequest,
    ctx: WaitUntilContext,
  ): void {
    const now = epochMs(Date.now());
    if (decision === undefined) this.#plugins.emit(notifyUnmatched);
    else this.#plugins.onDecision(decision, set, requested, now, ctx);
    this.flushOutbox(now, ctx);
  }

  /** Sends a client's lease request, if one is due. */
  flushClient(client: Client, ctx: WaitUntilContext): void {
    this.#owners.flush(client, ctx);
  }

  /** Sends pending data to the hubs from this request's context, unless another request already does. */
  flushOutbox(now: EpochMs, ctx: WaitUntilContext): void {
    this.#outbox.ensureFlushing(this.region, now, ctx);
  }

  readonly #isSpent = (ruleIndex: number, key: KeyMessage): boolean => {
    const hasher = this.clients.hashers[ruleIndex] as KeyHasher;
    hasher.tag(key);
    const slot = this.clients.table.lookup(hasher.hi, hasher.lo);
    return slot >= 0 && isQuotaExhausted(this.clients, slot, epochMs(Date.now()));
  };
}

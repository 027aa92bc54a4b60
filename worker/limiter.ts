/**
 * The limiter of one isolate: the compiled rules, the clients that the isolate knows, and its ways to owners and hub.
 *
 *   a client's request ─▶ decide: which rules? ─┐                ┌─▶ denied
 *                                               ├─▶ decideUnder ─┤
 *   a caller's keys (api/named-keys.ts) ────────┘                └─▶ admitted ─▶ charge, by the answer (settle.ts)
 *
 * A decision needs no I/O where the isolate has credit or knows of a block. Else the request waits for the client's owner
 * (owners/owner-client.ts), which other requests may have asked already.
 */

import { type Env, isOn } from "../coordinator/env.ts";
import { sleep } from "../coordinator/timer.ts";
import { KeySample } from "../shared/accuracy/key-sample.ts";
import { Clients } from "../shared/isolate/clients.ts";
import { type Decision, refusal } from "../shared/isolate/decision.ts";
import type { TableSize } from "../shared/isolate/quiet-table.ts";
import { Requests, type WaitingRequest } from "../shared/isolate/request.ts";
import type { Picked } from "../shared/isolate/sampler.ts";
import { isSpent } from "../shared/isolate/view.ts";
import { hex64 } from "../shared/keys/hash.ts";
import { KeyHasher, type KeyMessage } from "../shared/keys/key.ts";
import { type Region, regionOf } from "../shared/places/region.ts";
import type { RuleChange } from "../shared/protocol/change.ts";
import type { RequestLimit } from "../shared/protocol/limit.ts";
import type { KeyHash } from "../shared/protocol/policy.ts";
import type { Traits } from "../shared/request/traits.ts";
import { compileMatcher, type Matcher } from "../shared/rules/match.ts";
import { type Countable, Counting, Requested } from "../shared/rules/requested.ts";
import type { Rule } from "../shared/rules/rule.ts";
import { RuleSet } from "../shared/rules/rule-set.ts";
import { sightingOf } from "../shared/spread/picked.ts";
import { busiest } from "../shared/telemetry/busiest.ts";
import { Tally } from "../shared/telemetry/tally.ts";
import { type EpochMs, epochMs } from "../shared/time.ts";
import { Watch } from "./hub/connection.ts";
import { Outbox } from "./hub/outbox.ts";
import { Lines, type WaitEnd } from "./lines.ts";
import { Disguises } from "./observe/disguises.ts";
import { Observer } from "./observe/observer.ts";
import { UnreadCosts } from "./observe/unread-costs.ts";
import { Usage } from "./observe/usage.ts";
import type { Background } from "./owners/courier.ts";
import { OwnerClient } from "./owners/owner-client.ts";
import { placeOf, popHere, UNKNOWN_POP } from "./place.ts";
import { ShownKeys } from "./shown-keys.ts";

/** How a request is counted, where the code of a site has a say in that. */
export interface CountedAs {
  /** How many requests it counts as; 1 unless given. */
  readonly cost?: number | undefined;
  /** A key to count by under a rule, instead of what the rule's `key` says; `undefined` for that. */
  readonly keyOf?: ((ruleIndex: number) => string | undefined) | undefined;
  /** The request's own limits by rule index. `rulesFor` fills them in. */
  readonly limits?: ReadonlyMap<number, RequestLimit> | undefined;
  /** Asks the site's code, and gives the rules that decide the request then. A promise if `keyOf` cannot say the keys yet. */
  readonly rulesFor?: ((set: RuleSet, requested: Countable) => RuleSet | Promise<RuleSet>) | undefined;
}

/** The client's connection, usually the request itself. Only a queued request reads `signal`, which is created on first use. */
export interface ClientConnection {
  readonly signal: AbortSignal;
}

/** Tells the site of the rules under which a request's client has reached `warn_at`. */
export const NEAR_LIMIT = "x-near-limit";

/** The pause between two looks at whether the hub has spoken, in ms. */
const CATCH_UP_PAUSE = 10;

const AS_RULES_SAY: CountedAs = {};

/** Two secrets made of KEY_SECRET, each 256 bits as eight words. */
export interface Secrets {
  /** Keys are hashed under it. */
  readonly keys: Uint32Array;
  /** Chooses the keys that are also counted exactly, to measure accuracy. */
  readonly sample: Uint32Array;
}

export class Limiter {
  readonly rules: readonly Rule[];
  /** The headers that tell an origin of a limit. */
  readonly tagHeaders: readonly string[];
  /** The region whose hub this isolate listens to. */
  region: Region = regionOf(undefined, undefined);
  /** Its id: 64 random bits as hex. */
  readonly isolate: string;
  /** This isolate's clients, quiet ones and busy ones. */
  readonly clients: Clients;
  readonly shown: ShownKeys;
  readonly #requests: Requests;
  #match: Matcher;
  readonly #enforce: boolean;
  readonly #owners: OwnerClient;
  readonly #lines: Lines;
  readonly #watch: Watch;
  readonly #observer: Observer;
  readonly #tally: Tally;
  readonly #outbox: Outbox;
  /** How each rule reads keys and costs. */
  readonly countings: readonly Counting[];
  /** The set of no rules, from which requests by name have theirs made. */
  noRules: RuleSet;
  /** The request that is being decided. */
  readonly #requested: Requested;
  /** Counts what clients use, for rules with `usage`; `undefined` if there is none. */
  readonly usage: Usage | undefined;
  readonly #disguises = new Disguises();
  readonly unreadCosts: UnreadCosts = new UnreadCosts();
  /**
   * Call it within a request: it draws random numbers.
   * @param table how many clients it has room for, if that is less than a site needs
   */
  constructor(env: Env, rules: readonly Rule[], secrets: Secrets, table?: TableSize) {
    const random = crypto.getRandomValues(new Uint32Array(3));
    const enforce = isOn(env.ENFORCE, true);
    this.rules = rules;
    this.#enforce = enforce;
    this.tagHeaders = [
      ...new Set(rules.flatMap(({ action }) => (action.kind === "tag" ? [action.header] : []))),
      ...(rules.some(({ warnAt }) => warnAt !== undefined) ? [NEAR_LIMIT] : []),
    ];
    this.#match = compileMatcher(rules, enforce);
    this.noRules = RuleSet.none(rules, enforce);
    this.isolate = hex64(random[0] ?? 0, random[1] ?? 0);
    this.clients = new Clients({
      isolate: this.isolate,
      seed: random[2] ?? 0,
      pop: UNKNOWN_POP,
      rules,
      hashers: rules.map((rule) => new KeyHasher(secrets.keys, rule.version)),
      ...(table !== undefined && { table }),
    });
    this.countings = rules.map((rule) => new Counting(rule));
    this.#requested = new Requested(this.countings, this.#isSpent);
    this.shown = new ShownKeys(this.clients, env.KEY_DISPLAY);
    const { labelOf } = this.shown;
    const sample = new KeySample(secrets.sample);
    this.usage = rules.some(({ usage }) => usage === true)
      ? new Usage(rules, this.isolate, secrets.keys, labelOf)
      : undefined;
    this.#requests = new Requests(this.clients, {
      enforce,
      ...(this.usage !== undefined && { meter: this.usage }),
      sampled: (hi, lo) => sample.has(hi, lo),
      ...(labelOf !== undefined && { labelOf }),
    });
    this.#observer = new Observer(
      this.clients,
      env,
      (charged, ruleIndex) => labelOf?.(charged, ruleIndex) ?? null,
    );
    this.#tally = new Tally(rules);
    this.#owners = new OwnerClient(env, this.#tally);
    this.#lines = new Lines(env);
    this.#outbox = new Outbox(env, this.#tally, this.usage, {
      isolate: this.isolate,
      clients: this.clients,
      watchAgeMs: (now) => this.#watch.ageMs(now),
      told: (since, now) => this.#observer.told(since, now),
      busiest: (wanted, now) => busiest(this.clients, wanted, (slot) => this.shown.at(slot), now),
    });
    this.#watch = new Watch(this.clients, this.#owners, env, this.#outbox, {
      letIn: (hash, now) => this.#observer.letIn(hash, now),
      heard: (news) => this.#tally.heard(news),
      changes: (...heard) => this.#change(...heard),
    });
  }

  /**
   * Reads whose request it is and what it costs, and finds the rules that cover it; `undefined` when none does. Admitted by credit alone, or denied by a block that is
   * known here, it is decided at once and does no I/O.
   * @param now when the request came
   */
  decide(
    traits: Traits,
    now: EpochMs,
    background: Background,
    { cost = 1, keyOf, limits, rulesFor }: CountedAs = AS_RULES_SAY,
    connection?: ClientConnection,
  ): Decision | undefined | Promise<Decision | undefined> {
    const requested = this.#requested.read(traits, cost, keyOf, limits);
    if (requested.disguise !== undefined) this.#disguises.seen(requested.disguise);
    const set = this.#match(traits, requested.client);
    const own = rulesFor?.(set, requested) ?? set;
    if (own instanceof RuleSet) return this.decideUnder(own, requested, now, background, connection);
    // Other requests are read into `requested` meanwhile.
    const copy = requested.copy();
    return own.then((rules) => this.decideUnder(rules, copy, epochMs(Date.now()), background, connection));
  }

  /** Decides a request under the rules that cover it; `undefined` when there are none. */
  decideUnder(
    set: RuleSet,
    requested: Countable,
    now: EpochMs,
    background: Background,
    connection?: ClientConnection,
  ): Decision | undefined | Promise<Decision> {
    if (set.isEmpty) {
      this.#tally.passed();
      return undefined;
    }
    if (set.refusedBy !== undefined)
      return this.#told(refusal(set.refusedBy), set, requested, now, background);
    const outcome = this.#requests.decide(set, requested, now);
    this.shown.remember(set, requested);
    if (outcome.kind === "decided" && outcome.over === undefined)
      return this.#told(outcome, set, requested, now, background);
    // The request waits, and `requested` is reused for the next one: copy it.
    const decided = this.#wait(outcome, set, requested.copy(), now, background, connection);
    // A request whose client hangs up must still be decided: others may stand behind it.
    background.waitUntil(decided);
    return decided;
  }

  /** Waits for owners' answers, and in line where a rule has `over = "wait"`. */
  async #wait(
    first: Decision | WaitingRequest,
    set: RuleSet,
    requested: Countable,
    since: EpochMs,
    background: Background,
    connection: ClientConnection | undefined,
  ): Promise<Decision> {
    let outcome: Decision | WaitingRequest =
      first.kind === "waiting" ? { ...first, charged: requested } : first;
    let waited: WaitEnd | undefined;
    for (;;) {
      while (outcome.kind === "waiting") {
        this.#owners.drive(outcome.client, background);
        await this.#owners.pause(outcome, background);
        // The rule may have been changed before this isolate began. Only a denial waits to hear that.
        while (outcome.waiter.state === "denied" && Date.now() < this.#watch.catchesUpBy)
          await sleep(CATCH_UP_PAUSE);
        outcome = this.#requests.resume(outcome, epochMs(Date.now()), Math.random());
      }
      waited?.settle(outcome);
      if (outcome.over === undefined) break;
      // Credit that other rules had reserved goes back before the request waits.
      for (const client of outcome.due) this.#owners.drive(client, background);
      waited = await this.#lines.wait(outcome, since, background, connection?.signal);
      if (waited === undefined) break;
      outcome = this.#requests.decide(set, requested, epochMs(Date.now()), waited.turn);
    }
    const now = epochMs(Date.now());
    if (outcome.over !== undefined && outcome.rule.usage)
      this.usage?.count(requested, outcome.over, false, now);
    return this.#told(outcome, set, requested, now, background);
  }

  /** After each decision: sends the Asks that are due, and tells what observes. */
  #told(
    decision: Decision,
    set: RuleSet,
    requested: Countable,
    now: EpochMs,
    background: Background,
  ): Decision {
    for (const client of decision.due) this.#owners.drive(client, background);
    // Where all rules had credit, the first one stands for all.
    this.#tally.decided(decision, decision.how === "credit" ? set.indexes[0] : undefined);
    this.#observer.decided(decision, requested, now);
    const { judged, picked } = this.#requests;
    if (judged.length > 0) this.#outbox.judged(judged.splice(0));
    if (picked.length > 0) this.#saw(picked.splice(0), requested, now);
    this.tellLeft(now, background);
    return decision;
  }

  /** Tells the hub of clients that were picked from silently admitted requests. */
  #saw(picked: readonly Picked[], requested: Countable, now: EpochMs): void {
    for (const one of picked) {
      const { ruleIndex } = one;
      const hash = this.clients.hashers[ruleIndex]?.hash(requested.keyOf(ruleIndex)) ?? "";
      const label = this.shown.labelOf?.(requested, ruleIndex);
      this.#sawOne(one, hash, label, now);
    }
  }

  #sawOne(one: Picked, key: KeyHash, label: string | undefined, now: EpochMs): void {
    this.#outbox.saw(sightingOf(this.clients, one, key, label, now));
  }

  /**
   * Charges what an admitted request holds. Returns what was decided, with the quotas as they are now.
   * @param chargeOf the cost under a rule that has held so much; `undefined` if the rule goes on holding that
   */
  charge(
    decision: Decision,
    chargeOf: (rule: Rule, held: number) => number | undefined,
    background: Background,
  ): Decision {
    const now = epochMs(Date.now());
    const told = this.#requests.answered(decision, chargeOf, now);
    for (const client of told.due) this.#owners.drive(client, background);
    const { judged, picked } = this.#requests;
    if (judged.length > 0) this.#outbox.judged(judged.splice(0));
    for (const one of picked.splice(0)) {
      const client = decision.held?.find(({ part }) => part.index === one.ruleIndex)?.client;
      if (client !== undefined) this.#sawOne(one, client.key, client.label, now);
    }
    this.tellLeft(now, background);
    return told;
  }

  /** A request passed because deciding it failed. */
  faulted(): void {
    this.#tally.faulted();
  }

  /**
   * Keeps the hub connection open. Called on every request, also on those that no rule matches.
   * @param request `undefined` for a call of the service binding, which does not say where it came in
   */
  listen(request: Request | undefined, now: EpochMs, background: Background): void {
    if (now >= this.clients.changeEndsAt) this.#change([], now);
    if (!this.#watch.isDue(now)) return;
    // The place is dear to read, and an isolate stays where it is: reading it now and then is enough.
    if (request !== undefined) {
      const { continent, longitude } = placeOf(request);
      this.clients.pop = popHere(request);
      this.region = regionOf(continent, longitude);
    }
    this.#watch.keep(this.region, now, background);
  }

  /** Takes changes of rules, and ends those whose time is over. */
  #change(changes: readonly RuleChange[], now: EpochMs): void {
    if (!this.clients.change(changes, now)) return;
    const { modes } = this.clients;
    this.#match = compileMatcher(this.rules, this.#enforce, modes);
    this.noRules = RuleSet.none(this.rules, this.#enforce, modes);
  }

  /** A request has left something for hubs to know: its context tells them, if no other one does. */
  tellLeft(now: EpochMs, background: Background): void {
    this.#outbox.keep(this.region, now, background);
  }

  readonly #isSpent = (ruleIndex: number, key: KeyMessage): boolean => {
    const hasher = this.clients.hashers[ruleIndex] as KeyHasher;
    hasher.tag(key);
    const slot = this.clients.table.lookup(hasher.hi, hasher.lo);
    return slot >= 0 && isSpent(this.clients, slot, epochMs(Date.now()));
  };
}

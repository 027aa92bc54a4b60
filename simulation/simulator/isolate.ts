/** A simulated isolate. It runs the production core, and reports its events to the world's observer. */

import { VirtualRuntime } from "../../cli/traffic/replay/simulation/virtual-runtime.ts";
import type { ClientCalendar } from "../../shared/calendar.ts";
import { applySampleReply } from "../../shared/isolate/announcements.ts";
import type { Client } from "../../shared/isolate/clients/client.ts";
import type { ClientStoreOptions } from "../../shared/isolate/clients/clients.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import type { AttemptOutcome, SentLeaseRequest } from "../../shared/isolate/leases/sender.ts";
import type { WaitingRequest } from "../../shared/isolate/request-decider.ts";
import { EARLY_HOLD_MAX, expireEarlyGrants } from "../../shared/isolate/waiting/early-requests.ts";
import type { Region } from "../../shared/places/region.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import type { Announcement, LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";
import { getOwnerName } from "../../shared/rules/ids/owner-name.ts";
import type { KeyAndCost } from "../../shared/rules/keys/request-key.ts";
import { RuleSet } from "../../shared/rules/rule-set.ts";
import { after, between, type EpochMs, earlier, NEVER } from "../../shared/time.ts";
import type { Arrival, ArrivedRequest } from "./arrival.ts";
import type { Clock } from "./clock.ts";
import type { Hub } from "./hub.ts";
import { type Caller, type CallerWorld, type CallObserver, LeaseTransport } from "./lease-transport.ts";
import type { Links } from "./network.ts";
import { type Subscriber, type SubscriberWorld, Subscription } from "./subscription.ts";

export interface IsolateOptions extends ClientStoreOptions {
  /** Index of its place. */
  readonly place: number;
  readonly region: Region;
  readonly links: Links;
  readonly clock: Clock;
  /** True if all its lease requests fail. Such an isolate must also be `idle`. */
  readonly isBroken?: boolean;
  /** It opens no connection to its hub. */
  readonly idle: boolean;
  /** True if its rules are invalid, so that requests pass without being limited. */
  readonly unlimited: boolean;
}

type Request = ArrivedRequest<Isolate>;

/** The events that an isolate reports. `Observer` describes them. */
export interface IsolateObserver extends CallObserver {
  onArrival(request: Request): void;
  onDecision(request: Request, decision: Decision): void;
  onReplyReceived(isolate: Isolate, leaseRequest: LeaseRequest, reply: LeaseReply): void;
  onAnnouncementReceived(isolate: Isolate, announcement: Announcement): void;
  onRuleChangeReceived(isolate: Isolate, change: RuleChange): void;
  onConnectionRefused(isolate: Isolate): void;
}

/** What an isolate needs from its world. */
export interface IsolateWorld extends CallerWorld, SubscriberWorld {
  readonly observer: IsolateObserver;
  readonly anchored: ClientCalendar | undefined;
  readonly handler: ((request: Request, held: number, settle: (cost: number) => void) => void) | undefined;
  hub(region: Region): Hub;
}

export class Isolate extends VirtualRuntime implements Caller, Subscriber {
  readonly world: IsolateWorld;
  /** Its serial number in the world, starting at 1. */
  readonly number: number;
  readonly name: string;
  readonly place: number;
  readonly links: Links;
  readonly clock: Clock;
  isBroken: boolean;
  readonly idle: boolean;
  readonly unlimited: boolean;
  readonly #transport: LeaseTransport;
  readonly #subscription: Subscription;
  #noRules: RuleSet;
  /** The number of samples that it has sent to owners. */
  sampleCalls = 0;
  /** Requests that wait here. */
  readonly waiting = new Set<Request>();

  constructor(world: IsolateWorld, options: IsolateOptions) {
    super(world.scheduler, options);
    this.world = world;
    this.number = Number.parseInt(options.isolate, 16);
    this.name = `${options.pop}-${this.number}`;
    this.place = options.place;
    this.links = options.links;
    this.clock = options.clock;
    this.idle = options.idle;
    this.isBroken = options.isBroken ?? false;
    this.unlimited = options.unlimited;
    this.#noRules = RuleSet.empty(options.rules);
    this.#transport = new LeaseTransport(this);
    this.#subscription = new Subscription(this, options.region);
  }

  now(): EpochMs {
    return this.clock.now();
  }

  /** Handles a request, which is decided immediately or waits. */
  request(arrival: Arrival, done: (request: Request) => void): Request {
    this.listen();
    const { world } = this;
    world.tally.requests += 1;
    const at = world.scheduler.now;
    const set = arrival.rules.reduce((smaller, index) => smaller.withRule(index), this.#noRules);
    const rules = set.indexes;
    const request: Request = {
      ...arrival,
      rules,
      isolate: this,
      at,
      decision: undefined,
      waited: false,
      done,
    };
    if (this.unlimited) {
      world.tally.rows.rules += 1;
      world.tally.faults.rules += 1;
      done(request);
      return request;
    }
    // All of its rules are off.
    if (set.isEmpty) {
      done(request);
      return request;
    }
    world.observer.onArrival(request);
    const { client, getKey: keyOf = () => client, cost, network, limit = "rule" } = arrival;
    const getCost = (index: number): number => (this.clients.rules[index]?.cost ?? 1) * cost;
    const charged = {
      getKey: keyOf,
      getCost,
      getLimit: () => limit,
      getCalendar: () => arrival.calendar ?? world.anchored,
      ...(network !== undefined && { getNetwork: () => network }),
    };
    const waitsUntil = this.#subscription.firstFrame.join(set.enforced, this.now());
    if (waitsUntil === NEVER) {
      this.#decide(request, set, charged);
    } else {
      this.#decideAfterFirstFrame(request, set, charged, waitsUntil);
    }
    return request;
  }

  /** As the pipeline does in a new isolate. */
  #decideAfterFirstFrame(request: Request, set: RuleSet, keyAndCost: KeyAndCost, until: EpochMs): void {
    request.waited = true;
    this.waiting.add(request);
    const { firstFrame } = this.#subscription;
    const mayAsk = (index: number): boolean =>
      firstFrame.tryAsk(this.clients.getOwnerName(index, keyAndCost));
    const early = this.requests.askEarly(set, keyAndCost, mayAsk, this.now());
    const flushEarly = (): void => {
      for (const client of early?.due ?? []) {
        this.flush(client);
      }
    };
    const decide = (): void => {
      if (!this.alive) {
        return;
      }
      const outcome = early && this.requests.decideEarly(early, set, this.now());
      if (early !== undefined && outcome === undefined) {
        this.requests.releaseEarly(early, this.now());
        flushEarly();
      }
      this.#decide(request, set, keyAndCost, outcome);
    };
    flushEarly();
    const holdEnd = early === undefined ? until : earlier(until, after(this.now(), EARLY_HOLD_MAX));
    this.#subscription.waitForFirstFrame(holdEnd, () => {
      if (!this.alive || !firstFrame.isPending || holdEnd === until) {
        return decide();
      }
      expireEarlyGrants(early?.parts ?? [], this.now());
      flushEarly();
      this.#subscription.waitForFirstFrame(after(this.now(), between(holdEnd, until)), decide);
    });
  }

  /** Decides a request, and lets it wait for its owner. */
  #decide(request: Request, set: RuleSet, keyAndCost: KeyAndCost, attempt?: Decision | WaitingRequest): void {
    const proceed = (outcome: Decision | WaitingRequest): void => {
      if (outcome.kind !== "waiting") {
        this.#finish(request, outcome);
        return;
      }
      request.waited = true;
      this.waiting.add(request);
      this.wait(outcome, proceed);
      this.ensureSubscribed();
    };
    proceed(attempt ?? this.requests.decide(set, keyAndCost, this.now()));
  }

  #finish(request: Request, outcome: Decision): void {
    const { handler: site } = this.world;
    // Without a simulated handler, every request is charged what it has reserved.
    const decided =
      outcome.reservedCharges === undefined || site !== undefined
        ? outcome
        : this.requests.onResponse(outcome, (_, held) => held, this.now());
    request.decision = decided;
    if (this.waiting.delete(request)) {
      this.world.tally.waited += 1;
    }
    if (outcome.admitted) {
      this.world.tally.admitted += 1;
    }
    this.#sendSamples();
    this.world.observer.onDecision(request, decided);
    for (const client of [...outcome.due, ...decided.due]) {
      this.flush(client);
    }
    if (!outcome.admitted || outcome.due.length > 0) {
      this.ensureSubscribed();
    }
    request.done(request);
    for (const { reservation } of decided.reservedCharges ?? []) {
      site?.(request, reservation.cost, (cost) => this.#onResponse(decided, cost));
    }
  }

  #onResponse(decision: Decision, cost: number): void {
    if (!this.alive) {
      return;
    }
    for (const client of this.requests.onResponse(decision, () => cost, this.now()).due) {
      this.flush(client);
    }
    this.#sendSamples();
  }

  /** As `OwnerClient.sendSample` does. */
  #sendSamples(): void {
    for (const sample of this.requests.spreadSamples.splice(0)) {
      this.sampleCalls += 1;
      this.world.call(this, sample.owner, [sample.request], (result) => {
        const client = applySampleReply(
          this.clients,
          sample,
          typeof result === "string" ? undefined : result[0],
          this.now(),
        );
        if (client !== undefined && this.alive) {
          this.flush(client);
        }
      });
    }
  }

  override hear(announcement: Announcement): void {
    this.world.observer.onAnnouncementReceived(this, announcement);
    super.hear(announcement);
  }

  /** Applies rule changes and removes expired ones, as `Limiter` does. */
  change(changes: readonly RuleChange[]): void {
    for (const change of changes) {
      this.world.observer.onRuleChangeReceived(this, change);
    }
    if (!this.clients.applyChanges(changes, this.now())) {
      return;
    }
    this.#noRules = RuleSet.empty(this.clients.rules, true, this.clients.modes);
  }

  protected jitter(): number {
    return this.world.random();
  }

  /** Called for every request, even if no rule matches it. Connects to the hub if that is due. */
  listen(): void {
    if (this.now() >= this.clients.changeEndsAt) {
      this.change([]);
    }
    if (!this.idle) {
      this.#subscription.renew(this.jitter());
    }
  }

  /** A request can outlast the subscription under which it arrived. */
  protected ensureSubscribed(): void {
    if (!this.idle && this.#subscription.isDue) {
      this.#subscription.renew(this.jitter());
    }
  }

  /** True while it is connected to its hub. */
  get isConnected(): boolean {
    return this.#subscription.isConnected;
  }

  die(): void {
    this.alive = false;
    this.#subscription.close();
    this.waiting.clear();
  }

  protected deliver(client: Client, call: SentLeaseRequest, end: (outcome: AttemptOutcome) => void): void {
    this.#transport.send(client.rule, getOwnerName(client.rule, client.key), call, (outcome) => {
      if (!this.alive) {
        return;
      }
      if (outcome.kind === "replied") {
        this.world.observer.onReplyReceived(this, call.request, outcome.reply);
      }
      end(outcome);
    });
  }
}

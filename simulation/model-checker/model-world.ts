/**
 * The simulator's world with its isolates, owners and checkers, but without timers that fire by themselves or
 * randomness. `events` lists the possible next events, and `play` runs one of them.
 *
 * There are no hubs: an announcement goes to each isolate as a separate message. Clocks are exact, and all jitter is 0.
 */

import { getErrorMessage } from "../../cli/terminal/run.ts";
import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import { ClaimSet } from "../../shared/claim-set.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import type { Region } from "../../shared/places/region.ts";
import type { Announcement, LeaseRequest } from "../../shared/protocol/messages.ts";
import { getOwnerName } from "../../shared/rules/ids/owner-name.ts";
import { RuleSet } from "../../shared/rules/rule-set.ts";
import { advance } from "../simulator/checks/advance.ts";
import { Checks, ObserverGroup } from "../simulator/checks/all.ts";
import type { Violation } from "../simulator/checks/checker.ts";
import { Clock } from "../simulator/clock.ts";
import { Tally } from "../simulator/faults.ts";
import { Hub } from "../simulator/hub.ts";
import { Isolate } from "../simulator/isolate.ts";
import type { Channel, Links, Network } from "../simulator/network.ts";
import { type CallResult, type CrashPoint, Owner } from "../simulator/owner.ts";
import type { Request } from "../simulator/request.ts";
import { Subscription } from "../simulator/subscription.ts";
import { START, World } from "../simulator/world.ts";
import type { Random } from "../tools/random.ts";
import { readRules } from "../tools/read-rules.ts";
import { checkBanElsewhere } from "./ban-elsewhere.ts";
import { EventLog } from "./event-log.ts";
import { type Action, BUDGET, CRASH_POINTS, EVERYTHING, FAULT_BY_ACTION, type WorldEvent } from "./events.ts";
import { IGNORED_FIELDS } from "./ignored-fields.ts";
import { InFlightMessages, type Message } from "./messages.ts";
import type { FaultKind, Script } from "./scripts.ts";
import { ConnectedIsolate, ForwardingHub, ManualNetwork, REGION, Timers } from "./stubs.ts";
import { listStoredTimes, Timeline } from "./timeline.ts";

const CLIENT = "ip=a";
/** Isolates count as settled if no timer is due within this time. A report may be deferred for 3 s. */
const SETTLE_MS = 3_500;
/** A returning client is decided within this time. */
const RETURN_MS = 5_000;

export class ModelWorld extends World {
  /** For a returning client this draws the highest cost, about which isolates know least. */
  override readonly random: Random = () => (this.#isOver ? 0.99 : 0);
  override readonly scheduler: Timers = new Timers(START);
  override readonly network: Network = new ManualNetwork(this, (channel, _, arrive, fail) =>
    this.#carry(channel, arrive, fail),
  );
  readonly requests: Request[] = [];
  readonly #eventLog: EventLog;
  readonly #script: Script;
  readonly checks: Checks;
  /** Isolates, then owners. */
  readonly #parties: readonly (Isolate | Owner)[];
  readonly #hub: Hub = new ForwardingHub(this, (announcements) => this.#broadcast(announcements));
  readonly #otherHubs: Hub = new ForwardingHub(this, () => {});
  readonly #excluded: Set<unknown>;
  /** The state of evicted isolates. */
  #evictedState: readonly object[] = [];
  readonly #messages: InFlightMessages;
  readonly #timeline: Timeline;
  /** How many more faults of each kind may occur. */
  readonly #left: Partial<Record<FaultKind, number>>;
  #isOver = false;
  #called = 0;
  #crashPoint: CrashPoint | undefined;

  /** @param print gets a line for each event */
  constructor(script: Script, print?: (line: string) => void) {
    const isolates = 1 + Math.max(...script.requests.map(({ isolate }) => isolate));
    const places = [..."ABC".slice(0, isolates)].map((code) => ({
      code,
      latitude: 0,
      longitude: 0,
      region: REGION,
    }));
    super({ rules: readRules(script.rules), places, random: () => 0, distance: 0 });
    const { rules, hashers, scheduler } = this;
    this.#script = script;
    const { late = 0, ...left } = script.faults;
    this.#left = left;
    this.#messages = new InFlightMessages(late, script.announcementsFirst === true);
    this.#timeline = new Timeline(script, rules, scheduler, this.#messages);
    this.isolates = places.map((_, place) => this.#createIsolate(place + 1, place));
    rules.forEach((rule, index) => {
      const name = getOwnerName(rule, (hashers[index] as KeyHasher).hash(CLIENT));
      this.owners.set(name, new Owner(this, name, 0, new Clock(scheduler)));
    });
    this.#parties = [...this.isolates, ...this.owners.values()];
    scheduler.later.push(...this.#parties.map(() => []));
    this.drawCrash = () => this.#crashPoint;
    this.checks = new Checks(
      this,
      Object.values(script.faults).every((max) => max === 0),
      script.rules,
    );
    this.#eventLog = new EventLog(this, print);
    this.observer = new ObserverGroup([this.#eventLog, this.checks]);
    // These are constant, hold only statistics, or cache what can be recomputed.
    this.#excluded = new Set([
      ...[script, rules, ...rules, hashers, places, this.links, ...this.links, this.network, this.#eventLog],
      ...[Hub, ForwardingHub, Subscription, Clock, Tally, KeyHasher, RuleSet],
      ...Object.values(ALGORITHMS),
    ]);
    this.#excluded.add(this.#excluded);
  }

  #createIsolate(id: number, place: number): Isolate {
    const { rules, hashers, scheduler } = this;
    const pop = this.places[place]?.code as string;
    const leaseAfter = this.#script.slow === true ? Number.POSITIVE_INFINITY : 0;
    const own = { isolate: `${id}`.padStart(16, "0"), pop, place, seed: 1, table: { sets: 1 }, leaseAfter };
    const channels = { region: REGION, links: this.links[place] as Links, clock: new Clock(scheduler) };
    return new ConnectedIsolate(this, { ...own, ...channels, rules, hashers, idle: false, unlimited: false });
  }

  get violation(): Violation | undefined {
    return this.checks.violations[0];
  }

  /** Whether checkers compare the last event with events at other parties, so that their order may change a verdict. */
  get wasObserved(): boolean {
    return this.#eventLog.isObserved;
  }

  getIgnoredFields(object: object): readonly string[] {
    return IGNORED_FIELDS.get(object.constructor) ?? [];
  }

  /** The order of a claim set's rules only breaks a tie when the set is full, which takes thousands of clients. */
  getUnorderedMap(object: object): ReadonlyMap<string, unknown> | undefined {
    return object instanceof ClaimSet ? object.rules : undefined;
  }

  isExcluded(object: object): boolean {
    return (
      this.#excluded.has(object.constructor) ||
      this.#excluded.has(object) ||
      this.#evictedState.includes(object)
    );
  }

  // ── Messages ──────────────────────────────────────────────────────────────────────────────────

  override call(
    isolate: Isolate,
    name: string,
    leaseRequests: readonly LeaseRequest[],
    end: (result: CallResult) => void,
  ): void {
    this.#called = this.#parties.indexOf(this.owners.get(name) as Owner);
    super.call(isolate, name, leaseRequests, end);
    this.#called = 0;
  }

  override hub(region: Region): Hub {
    return region === REGION ? this.#hub : this.#otherHubs;
  }

  #carry(channel: Channel, arrive: () => void, fail = (): void => {}): void {
    const caller = this.links.findIndex(({ fromOwner }) => fromOwner === channel);
    if (this.#isOver) {
      this.scheduler.after(0, arrive);
    } else if (this.links.some(({ toOwner }) => toOwner === channel)) {
      this.#post("lease request", this.#called, arrive, fail);
    } else if (caller >= 0) {
      this.#post("reply", caller, arrive, fail);
    } else {
      arrive();
    }
  }

  #broadcast(announcements: readonly Announcement[]): void {
    this.#parties.forEach((party, to) => {
      if (!(party instanceof Isolate)) {
        return;
      }
      const arrive = (): void => {
        if (party.alive) {
          for (const one of announcements) {
            party.hear(one);
          }
        }
      };
      if (this.#isOver) {
        arrive();
      } else {
        this.#post("announcement", to, arrive);
      }
    });
  }

  #post(kind: Message["kind"], to: number, arrive: () => void, fail?: () => void): void {
    this.#messages.post({ kind, from: this.scheduler.party as number, to, arrive, ...(fail && { fail }) });
  }

  // ── Possible events ───────────────────────────────────────────────────────────────────────────

  /** @param listTimes lists the future times anywhere in the state. It is called only if they matter. */
  events(listTimes: () => readonly number[]): readonly WorldEvent[] {
    if (this.#isOver) {
      return [];
    }
    const events: WorldEvent[] = [];
    const add = (action: Action, of: number, touches: number): void => {
      const fault = FAULT_BY_ACTION[action];
      if (fault === undefined) {
        events.push({ action, of, touches });
      } else if ((this.#left[fault] ?? 0) > 0) {
        events.push({ action, of, touches: touches | BUDGET });
      }
    };
    const { now, later } = this.scheduler;
    const outstanding = this.#script.requests.slice(this.requests.length);
    this.#messages.listEvents(add);
    this.#parties.forEach((party, at) => {
      if (later[at]?.[0]?.at === now) {
        add("wake", at, 1 << at);
      }
      // An isolate is evicted only after its last request, because another isolate of the script stands for its
      // successor.
      const mayEnd =
        party instanceof Owner
          ? party.current !== undefined
          : party.alive && !outstanding.some(({ isolate }) => isolate === at);
      if (mayEnd) {
        add("end", at, 1 << at);
      }
    });
    if (outstanding[0] !== undefined) {
      add("request", this.requests.length, 1 << outstanding[0].isolate);
    }
    const isDue = events.some(({ action }) => action === "wake");
    const next = isDue ? undefined : this.#timeline.next(() => [...listTimes(), ...listStoredTimes(this)]);
    if (next !== undefined) {
      add("pass", next, EVERYTHING);
    } else if (!isDue && outstanding.length === 0 && this.#messages.isEmpty) {
      add("finish", 0, EVERYTHING);
    }
    return events;
  }

  // ── Running an event ──────────────────────────────────────────────────────────────────────────

  play(event: WorldEvent): void {
    const { scheduler } = this;
    const fault = FAULT_BY_ACTION[event.action];
    if (fault !== undefined) {
      this.#left[fault] = (this.#left[fault] as number) - 1;
    }
    this.#eventLog.begin();
    try {
      this.#begin(event);
      do {
        scheduler.immediate.shift()?.();
        this.observer.onStep();
      } while (scheduler.immediate.length > 0 && this.violation === undefined);
    } catch (error) {
      // The core's assertions are invariants too.
      this.checks.violations.push({
        checker: "assertion",
        text: getErrorMessage(error),
        atMs: scheduler.now - START,
      });
    }
    this.#eventLog.end();
    scheduler.endEvent();
    this.#crashPoint = undefined;
  }

  #begin({ action, of }: WorldEvent): void {
    if (action === "request") {
      this.#request(of);
    } else if (action === "wake") {
      this.#wake(of);
    } else if (action === "pass") {
      this.#pass(of);
    } else if (action === "end") {
      this.#end(of);
    } else if (action === "finish") {
      this.#finish();
    } else {
      this.#deliver(action, this.#messages.take(of, action === "copy"));
    }
  }

  #getName(party: number): string {
    const rule = this.rules[party - this.places.length];
    return this.places[party]?.code ?? (this.rules.length > 1 ? `owner of ${rule?.name}` : "owner");
  }

  #request(number: number): void {
    const { isolate, cost, rules } = this.#script.requests[number] as Script["requests"][number];
    this.scheduler.party = isolate;
    this.#eventLog.add(() => `${this.#getName(isolate)} gets request ${number + 1}`);
    const done = this.#timeline.requested();
    this.requests.push((this.#parties[isolate] as Isolate).request({ client: CLIENT, cost, rules }, done));
  }

  #deliver(action: Action, message: Message): void {
    const { kind, from, to, lateSince } = message;
    if (lateSince !== undefined) {
      this.#timeline.recordActivity();
    }
    this.scheduler.party = action === "fail" && kind === "lease request" ? from : to;
    this.#crashPoint = CRASH_POINTS.find((death) => death === action);
    this.#eventLog.message(
      action,
      () => [this.#getName(from), this.#getName(to)],
      kind,
      lateSince !== undefined,
    );
    if (action === "fail") {
      message.fail?.();
    } else if (action !== "lose") {
      message.arrive();
    }
  }

  #wake(party: number): void {
    this.#eventLog.add(() => `${this.#getName(party)} wakes`);
    this.scheduler.wake(party);
  }

  #pass(until: number): void {
    this.#checkRest();
    this.#timeline.pass(until);
  }

  #checkRest(): void {
    const { now, later } = this.scheduler;
    const isBusy = this.places.some((_, isolate) => later[isolate]?.some(({ at }) => at <= now + SETTLE_MS));
    if (!isBusy && this.#messages.isEmpty) {
      this.checks.afterRecovery();
    }
  }

  #end(at: number): void {
    const party = this.#parties[at];
    this.#eventLog.add(() => `${this.#getName(at)} stops`);
    if (party instanceof Owner && party.current !== undefined) {
      party.end(party.current);
    }
    if (!(party instanceof Isolate)) {
      return;
    }
    this.evict(party);
    this.scheduler.later[at] = [];
    this.#messages.close(at);
    this.#evictedState = [...this.#evictedState, party, ...party.clients.records()];
  }

  /**
   * Ends the order. If the script has a returning client, the checkers then send their own requests, in a single order.
   */
  #finish(): void {
    this.#isOver = true;
    this.#checkRest();
    this.scheduler.now = this.#timeline.idleAt;
    this.#eventLog.add(() => "the client is idle");
    this.checks.afterIdle();
    if (this.#script.banElsewhere === true) {
      this.#banElsewhere();
    }
    const [isolate] = this.isolates;
    if (this.#script.clientReturns !== true || isolate === undefined) {
      return;
    }
    this.#eventLog.add(() => "the client returns");
    this.#eventLog.end();
    const rules = this.rules.map((_, index) => index);
    const request = isolate.request({ client: CLIENT, cost: 1, rules }, () => {});
    advance(this, RETURN_MS);
    this.checks.afterReturn([request]);
  }

  #banElsewhere(): void {
    this.#eventLog.add(() => "the client exceeds its limit in a new isolate, and then tries the others");
    this.#eventLog.end();
    const newIsolate = this.#createIsolate(this.places.length + 1, 0);
    this.isolates = [...this.isolates, newIsolate];
    const text = checkBanElsewhere(this, newIsolate, CLIENT);
    if (text !== undefined) {
      this.checks.violations.push({ checker: "bans-enforced", text, atMs: this.scheduler.now - START });
    }
  }
}

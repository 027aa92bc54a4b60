/**
 * A simulated deployment in virtual time: isolates, owners and hubs that run the production core, and the network
 * between them. It has one scheduler and one random stream, so the same seed reproduces every message.
 */

import { once, VirtualScheduler } from "../../cli/traffic/replay/simulation/scheduler.ts";
import type { HubLimits } from "../../coordinator/hub/claims/claim-store.ts";
import type { ClientCalendar } from "../../shared/calendar.ts";
import type { TableSize } from "../../shared/isolate/clients/client-table.ts";
import { BRIEF_WATCH, LONG_WATCH, type WatchTiming } from "../../shared/isolate/hub/watch-schedule.ts";
import { LEASE_AFTER } from "../../shared/isolate/leases/pace.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import { findCity, HUB_CITIES } from "../../shared/places/cities.ts";
import { estimateRoundTripMs } from "../../shared/places/distance.ts";
import { REGIONS, type Region } from "../../shared/places/region.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import { decodeCommand } from "../../shared/protocol/command-schema.ts";
import {
  type Command,
  type CommandAction,
  type CommandReply,
  encodeCommand,
} from "../../shared/protocol/commands.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";
import { getOwnerName } from "../../shared/rules/ids/owner-name.ts";
import { buildPolicy } from "../../shared/rules/policy.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../shared/rules/window-alignment.ts";
import { epochMs } from "../../shared/time.ts";
import { drawBelow, type Random } from "../tools/random.ts";
import { Clock } from "./clock.ts";
import { Tally } from "./faults.ts";
import { Hub } from "./hub.ts";
import { Isolate, type IsolateOptions, type IsolateWorld } from "./isolate.ts";
import { receiveEncoded, sendEncoded } from "./lease-calls.ts";
import { createLinks, type Links, Network } from "./network.ts";
import { Observer } from "./observer.ts";
import { type CallResult, type CrashPoint, Owner, type OwnerWorld } from "./owner.ts";
import type { Request } from "./request.ts";

/** The location of a POP. */
export interface WorldPlace {
  readonly code: string;
  readonly latitude: number;
  readonly longitude: number;
  readonly region: Region;
}

export interface WorldOptions {
  readonly rules: readonly Rule[];
  readonly places: readonly WorldPlace[];
  readonly random: Random;
  readonly observer?: Observer;
  /** Whether messages are encoded. The default is `values`, which is faster but cannot simulate different releases. */
  readonly wire?: "bytes" | "values";
  readonly isCrowded?: boolean;
  readonly hubLimits?: HubLimits | undefined;
  /** The only region whose hub has `hubLimits`. By default, all hubs have them. */
  readonly smallHubRegion?: Region | undefined;
  /** The virtual time at the start, as Unix time in milliseconds. */
  readonly start?: number;
  /** A factor on all latencies. With 0, messages take no time. */
  readonly distance?: number;
  /** Returns the place of an owner that is first called from `place`. The default is that same place. */
  readonly hostFor?: (place: number) => number;
  /** Replaces LEASE_AFTER in all isolates. */
  readonly leaseAfter?: number;
  /** True if subscriptions to hubs last only a second, so that isolates often miss announcements. */
  readonly isBrief?: boolean;
}

/** A trial has few requests, so most trials grant leases sooner than production does. */
export const drawLeaseAfter = (random: Random): number =>
  [0, 0, 3, LEASE_AFTER][drawBelow(random, 4)] as number;

type Point = Parameters<typeof estimateRoundTripMs>[0];

/** The start of a minute in November 2023. Any fixed time would do. */
export const START = 1_700_000_040_000;
const SECRET = new Uint32Array([1, 2, 3, 4, 5, 6, 7, 8]);
/** Half of the lost calls fail within this time. The others never return. */
const LOST_CALL_MS = 1_500;

export class World implements IsolateWorld, OwnerWorld {
  readonly rules: readonly Rule[];
  readonly places: readonly WorldPlace[];
  readonly random: Random;
  readonly scheduler: VirtualScheduler;
  readonly tally = new Tally();
  /** When an owner last received a lease request. */
  lastLeaseRequestAt = 0;
  readonly network: Network;
  readonly hashers: readonly KeyHasher[];
  readonly wire: "bytes" | "values";
  readonly isCrowded: boolean;
  readonly hubLimits: HubLimits | undefined;
  readonly subscriptionTiming: WatchTiming;
  observer: Observer;
  isolates: Isolate[] = [];
  readonly owners = new Map<string, Owner>();
  readonly links: readonly Links[];
  /**
   * The Worker's handler. It reports the final cost of a request that has reserved `held`. Without a handler, the cost
   * is `held`.
   */
  handler: ((request: Request, held: number, say: (cost: number) => void) => void) | undefined;
  /** Draws whether and when an owner crashes while it handles the current call. `FaultInjector` sets this. */
  drawCrash: (owner: Owner) => CrashPoint | undefined = () => undefined;
  /** Draws whether a call reaches the stale one of two instances of an owner. */
  reachesStale: () => boolean = () => this.random() < 0.4;
  /** Called for each new owner. `FaultInjector` sets this. */
  configureOwner: (owner: Owner) => void = () => {};
  /** The calendar with the anchor that every request states, if requests state one. */
  anchored: ClientCalendar | undefined;
  /** The rules that a new isolate gets. A run with deploys sets this. */
  chooseDeployment: () => Pick<IsolateOptions, "rules" | "hashers"> = () => ({
    rules: this.rules,
    hashers: this.hashers,
  });
  readonly #hubs: ReadonlyMap<Region, Hub>;
  readonly #distance: number;
  readonly #hostFor: (place: number) => number;
  /** Cached latencies between two places, and between a place and a hub. NaN stands for not yet computed. */
  readonly #ways: Float64Array;
  readonly #waysToHubs: Float64Array;
  readonly #leaseAfter: number | undefined;
  #born = 0;
  #commandCount = 0;

  constructor(options: WorldOptions) {
    this.rules = options.rules;
    this.#leaseAfter = options.leaseAfter;
    this.places = options.places;
    this.random = options.random;
    this.observer = options.observer ?? new Observer();
    this.wire = options.wire ?? "values";
    this.isCrowded = options.isCrowded ?? false;
    this.hubLimits = options.hubLimits;
    this.subscriptionTiming = options.isBrief ? BRIEF_WATCH : LONG_WATCH;
    if (options.isBrief) {
      this.tally.briefWorlds += 1;
    }
    this.scheduler = new VirtualScheduler(options.start ?? START);
    this.network = new Network(this.scheduler, this.random, this.tally);
    this.hashers = options.rules.map((rule) => new KeyHasher(SECRET, rule.ruleId));
    this.links = options.places.map(createLinks);
    this.#distance = options.distance ?? 1;
    this.#hostFor = options.hostFor ?? ((place) => place);
    const { length } = options.places;
    this.#ways = new Float64Array(length * length).fill(Number.NaN);
    this.#waysToHubs = new Float64Array(length * REGIONS.length).fill(Number.NaN);
    this.#hubs = new Map(
      REGIONS.map((region) => {
        const isSmall = region === (options.smallHubRegion ?? region);
        return [region, new Hub(this, new Clock(this.scheduler), isSmall ? options.hubLimits : undefined)];
      }),
    );
  }

  /** Starts a new isolate at a place. */
  createIsolate(
    place: number,
    options: Partial<IsolateOptions> & { readonly table?: TableSize } = {},
  ): Isolate {
    const at = this.places[place];
    const links = this.links[place];
    if (at === undefined || links === undefined) {
      throw new RangeError(`there is no place ${place}`);
    }
    this.#born += 1;
    const isolate = new Isolate(this, {
      isolate: this.#born.toString(16).padStart(16, "0"),
      pop: at.code,
      seed: drawBelow(this.random, 0x1_0000_0000),
      ...this.chooseDeployment(),
      place,
      region: at.region,
      links,
      clock: new Clock(this.scheduler),
      idle: false,
      unlimited: false,
      leaseAfter: this.#leaseAfter,
      ...options,
    });
    this.isolates.push(isolate);
    return isolate;
  }

  /** Evicts an isolate, which loses all its state. */
  evict(isolate: Isolate): void {
    isolate.die();
    this.isolates = this.isolates.filter((other) => other !== isolate);
  }

  hub(region: Region): Hub {
    return this.#hubs.get(region) as Hub;
  }

  get hubs(): Iterable<Hub> {
    return this.#hubs.values();
  }

  /**
   * Sends lease requests from an isolate to an owner. `end` is called at most once, and possibly never if a message is
   * lost.
   */
  call(
    isolate: Isolate,
    name: string,
    leaseRequests: readonly LeaseRequest[],
    end: (result: CallResult) => void,
  ): void {
    const { isBroken } = isolate;
    const send = <Result>(
      reach: (owner: Owner, reply: (result: Result | "failed" | "overloaded") => void) => void,
      read: (result: Result | "failed" | "overloaded") => void,
    ): void =>
      this.#call<Result>(
        isolate,
        name,
        (owner, reply) => (isBroken || owner.isBroken ? reply("failed") : reach(owner, reply)),
        read,
      );

    if (this.wire === "values") {
      send((owner, reply) => owner.receiveRequests(leaseRequests, reply), end);
    } else {
      sendEncoded(
        leaseRequests,
        (frame, read) => send((owner, reply) => receiveEncoded(owner, frame, reply), read),
        end,
      );
    }
  }

  #call<Result>(
    isolate: Isolate,
    name: string,
    reach: (owner: Owner, reply: (result: Result | "failed" | "overloaded") => void) => void,
    end: (result: Result | "failed" | "overloaded") => void,
  ): void {
    this.tally.calls += 1;
    const owner = this.#owner(name, isolate.place);
    const { toOwner, fromOwner } = isolate.links;
    const oneWayMs = this.oneWayMs(isolate.place, owner.place);
    let isEnded = false;
    const finish = (result: Result | "failed" | "overloaded"): void => {
      if (!isEnded) {
        end(result);
      }
      isEnded = true;
    };
    if (toOwner.overloaded) {
      this.tally.rows.overloaded += 1;
      this.scheduler.after(2 * oneWayMs, () => finish("overloaded"));
      return;
    }
    const lost = once(() => {
      if (this.random() < 0.5) {
        this.scheduler.after(this.random() * LOST_CALL_MS, () => finish("failed"));
      }
    });
    this.network.carry(
      toOwner,
      oneWayMs,
      () => reach(owner, (result) => this.network.carry(fromOwner, oneWayMs, () => finish(result), lost)),
      lost,
    );
  }

  /** Sends a command from a place to a client's owner. `end` is called for each reply that arrives. */
  command(place: number, rule: number, client: string, action: CommandAction, end: () => void): void {
    const [targetRule, hasher, links] = [this.rules[rule], this.hashers[rule], this.links[place]];
    if (targetRule === undefined || hasher === undefined || links === undefined) {
      throw new RangeError(`there is no rule ${rule} or no place ${place}`);
    }
    this.observer.onCommandSent(rule, client, action);
    hasher.tag(client);
    const policy = buildPolicy(
      targetRule,
      getWindowAlignment(targetRule, hasher.lo, epochMs(this.scheduler.now)),
    );
    const key = hasher.hash(client);
    const owner = this.#owner(getOwnerName(targetRule, key), place);
    const oneWayMs = this.oneWayMs(place, owner.place);
    this.network.carry(links.toOwner, oneWayMs, () =>
      owner.command({ rule: policy, key, action, call: this.#createCall() }, (result) => {
        if (result !== "failed") {
          this.network.carry(links.fromOwner, oneWayMs, end);
        }
      }),
    );
  }

  /** Sends a command from an isolate to a client's owner. `end` is called at most once, and never if a message is lost. */
  send(
    isolate: Isolate,
    rule: Rule,
    command: Omit<Command, "call">,
    end: (reply: CommandReply | "failed" | "overloaded") => void,
  ): void {
    const name = getOwnerName(rule, command.key);
    const read = decodeCommand(encodeCommand({ ...command, call: this.#createCall() }));
    if (!read.ok) {
      throw new Error(`an owner cannot read a command: ${read.error}`);
    }
    this.#call<CommandReply>(
      isolate,
      name,
      (owner, reply) => owner.receive({ ...read.value, call: this.#createCall() }, reply),
      end,
    );
  }

  /** Each copy of a duplicated command arrives as a new call, so that the owner executes it again. */
  #createCall(): Command["call"] {
    this.#commandCount += 1;
    return {
      id: this.#commandCount.toString(16).padStart(16, "0"),
      sentAt: epochMs(Math.floor(this.scheduler.now)),
    };
  }

  /** Sends a rule change from a place to every hub. */
  change(place: number, change: RuleChange): void {
    const links = this.links[place];
    if (links === undefined) {
      throw new RangeError(`there is no place ${place}`);
    }
    for (const region of REGIONS) {
      this.network.carry(links.toHub, this.hubDistance(place, region), () => this.hub(region).change(change));
    }
  }

  #owner(name: string, place: number): Owner {
    const known = this.owners.get(name);
    if (known !== undefined) {
      return known;
    }
    const owner = new Owner(this, name, this.#hostFor(place), new Clock(this.scheduler));
    this.configureOwner(owner);
    this.owners.set(name, owner);
    return owner;
  }

  /** Half the round trip between two places, ms. */
  oneWayMs(a: number, b: number): number {
    return this.#way(this.#ways, a * this.places.length + b, a, this.places[b]);
  }

  /** Half the round trip between a place and a region's hub, ms. */
  hubDistance(place: number, region: Region): number {
    const at = place * REGIONS.length + REGIONS.indexOf(region);
    return this.#way(this.#waysToHubs, at, place, findCity(HUB_CITIES[region]));
  }

  #way(known: Float64Array, at: number, place: number, to: Point | undefined): number {
    const ms = known[at];
    if (ms !== undefined && !Number.isNaN(ms)) {
      return ms;
    }
    const from = this.places[place];
    if (from === undefined || to === undefined) {
      throw new RangeError("there is no such place");
    }
    known[at] = estimateRoundTripMs(from, to, this.#distance) / 2;
    return known[at];
  }

  /** The highest one-way latency between two places, or between a place and a hub. */
  get maxLatencyMs(): number {
    const places = this.places.map((_, index) => index);
    return Math.max(
      ...places.flatMap((one) => [
        ...places.map((other) => this.oneWayMs(one, other)),
        ...REGIONS.map((region) => this.hubDistance(one, region)),
      ]),
    );
  }

  /** Runs the next scheduled task. Returns false if there is none. */
  step(): boolean {
    if (!this.scheduler.step()) {
      return false;
    }
    this.tally.steps += 1;
    this.observer.onStep();
    return true;
  }

  runUntil(time: number): void {
    while (this.scheduler.nextAt <= time) {
      this.step();
    }
    this.scheduler.runUntil(time);
  }
}

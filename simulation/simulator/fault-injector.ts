/** Injects faults into a running world at random times, and clears them at the end. */
import { drawBelow, type Random } from "../tools/random.ts";
import type { Clock } from "./clock.ts";
import type { Fault } from "./faults.ts";
import type { Isolate, IsolateOptions } from "./isolate.ts";
import { type Channel, NO_FAULTS } from "./network.ts";
import type { CrashPoint, Owner } from "./owner.ts";
import type { Plan } from "./plan.ts";
import type { World } from "./world.ts";

/** The maximum offset of a clock. */
const SKEW_MS = 2_000;
/** The probability that an owner crashes while it handles a lease request, and the points at which it may. */
const CRASH_RATE = 0.04;
const CRASH_POINTS: readonly CrashPoint[] = ["before", "taken", "written", "answered"];
/** How often each scheduled fault occurs in a run. */
const TIMES = 3;
/** Stale duplicates get more attempts, because many attempts find no owner in memory. */
const STALE_TIMES = 7;
/** The number of new clients in a flood. It exceeds the size of one set of the client table. */
const FLOOD_CLIENTS = 24;

export class FaultInjector {
  readonly #world: World;
  readonly #plan: Plan;
  readonly #random: Random;
  readonly #from: number;
  #over = false;

  constructor(world: World, plan: Plan, random: Random) {
    this.#world = world;
    this.#plan = plan;
    this.#random = random;
    this.#from = world.scheduler.now;
    world.network.faultRates = {
      loss: this.#if("loss", 0.05),
      duplicate: this.#if("duplicate", 0.08),
      reorder: this.#if("reorder", 0.15),
      delay: this.#if("delay", 0.05),
    };
    world.drawCrash = () => this.#drawCrash();
    world.configureOwner = (owner) => this.#configureOwner(owner);
    for (const hub of world.hubs) {
      if (this.#chance("broken", 0.3)) {
        hub.isBroken = true;
      }
      this.clock(hub.clock);
    }
    this.#schedule();
  }

  #if = (fault: Fault, probability: number): number => (this.#plan.faults.has(fault) ? probability : 0);

  /** Draws whether a fault occurs now, and counts it. */
  #chance(fault: Fault, probability: number): boolean {
    if (this.#over || !this.#plan.faults.has(fault) || this.#random() >= probability) {
      return false;
    }
    this.#world.tally.faults[fault] += 1;
    return true;
  }

  #count(fault: Fault): void {
    this.#world.tally.faults[fault] += 1;
  }

  /** Draws the options of a new isolate. */
  isolate(): Partial<IsolateOptions> {
    return {
      table: { sets: this.#plan.sets, first: 1 },
      idle: this.#chance("idle", 0.4),
      unlimited: this.#if("rules", 1) > this.#random() * 20,
      ...(this.#chance("broken", 0.3) && { isBroken: true, idle: true }),
    };
  }

  /** Gives a new clock its error. */
  clock(clock: Clock): void {
    if (this.#chance("skew", 0.7)) {
      // Half of the offsets are within the 1 s that the protocol is designed for.
      const max = this.#random() < 0.5 ? SKEW_MS : SKEW_MS / 2;
      clock.step((2 * this.#random() - 1) * max);
    }
    if (this.#chance("drift", 0.5)) {
      clock.drift = (2 * this.#random() - 1) * 0.02;
    }
  }

  #configureOwner(owner: Owner): void {
    this.clock(owner.clock);
    if (this.#chance("broken", 0.3)) {
      owner.isBroken = true;
    }
  }

  #drawCrash(): CrashPoint | undefined {
    return this.#chance("kill", CRASH_RATE)
      ? CRASH_POINTS[drawBelow(this.#random, CRASH_POINTS.length)]
      : undefined;
  }

  #schedule(): void {
    const { scheduler } = this.#world;
    const injections: Partial<Record<Fault, () => void>> = {
      cut: () => this.#cut(),
      overload: () => this.#overload(),
      sleep: () => this.#sleep(),
      stale: () => this.#duplicate(),
      hub: () => this.#hub(),
      isolate: () => this.#replace(),
      step: () => this.#step(),
      evict: () => this.#flood(),
      refuse: () => this.#refuse(),
    };
    for (const [fault, inject] of Object.entries(injections)) {
      if (!this.#plan.faults.has(fault as Fault)) {
        continue;
      }
      const times = fault === "stale" ? STALE_TIMES : TIMES;
      for (let time = 0; time < times; time += 1) {
        scheduler.at(this.#from + this.#random() * this.#plan.lengthMs, () => {
          if (!this.#over) {
            inject();
          }
        });
      }
    }
  }

  #any<T>(of: readonly T[]): T | undefined {
    return of[drawBelow(this.#random, of.length)];
  }

  #channels(): readonly Channel[] {
    return [
      ...this.#world.links.flatMap((link) => Object.values(link) as Channel[]),
      ...Array.from(this.#world.owners.values(), (owner) => owner.toHubs),
    ];
  }

  #cut(): void {
    this.#count("cut");
    const links = this.#any(this.#world.links);
    const one = this.#any(this.#channels());
    // Cut a POP's link to the owners in both directions, or any single channel.
    const cut =
      links !== undefined && this.#random() < 0.5 ? [links.toOwner, links.fromOwner] : one ? [one] : [];
    for (const channel of cut) {
      channel.cut = true;
    }
    this.#world.scheduler.after(100 + this.#random() * 4_000, () => {
      for (const channel of cut) {
        channel.cut = false;
      }
    });
  }

  #overload(): void {
    const link = this.#any(this.#world.links);
    if (link === undefined) {
      return;
    }
    this.#count("overload");
    link.toOwner.overloaded = true;
    this.#world.scheduler.after(100 + this.#random() * 2_000, () => {
      link.toOwner.overloaded = false;
    });
  }

  /** The hub also drops the connections from that POP, because a trial is too short for many renewals. */
  #refuse(): void {
    const isolate = this.#any(this.#world.isolates);
    if (isolate === undefined) {
      return;
    }
    this.#count("refuse");
    const { toHub } = isolate.links;
    toHub.overloaded = true;
    for (const hub of this.#world.hubs) {
      hub.disconnect(isolate.place);
    }

    // In half of the cases, the link is then down for a while, so that the isolates reconnect late.
    const { scheduler } = this.#world;
    const refusedMs = 500 + this.#random() * 6_000;
    const downMs = this.#random() < 0.5 ? 0 : this.#random() * 25_000;
    scheduler.after(refusedMs, () => {
      toHub.overloaded = false;
      toHub.cut = !this.#over;
      scheduler.after(downMs, () => {
        toHub.cut = false;
      });
    });
  }

  #sleep(): void {
    for (const owner of this.#world.owners.values()) {
      if (owner.sleep()) {
        this.#count("sleep");
      }
    }
  }

  #duplicate(): void {
    const owner = this.#any([...this.#world.owners.values()]);
    if (owner?.duplicate() === true) {
      this.#count("stale");
    }
  }

  #hub(): void {
    this.#count("hub");
    const hub = this.#any([...this.#world.hubs].filter(({ watchers }) => watchers > 0));
    if (this.#random() < 0.5) {
      hub?.sleep();
    } else {
      hub?.die();
    }
  }

  /** Starts a new isolate, and usually evicts an existing one at the same place. */
  #replace(): void {
    const old = this.#any(this.#world.isolates);
    if (old === undefined) {
      return;
    }
    this.#count("isolate");
    if (this.#random() < 0.7) {
      this.#world.evict(old);
    }
    this.createIsolate(old.place);
  }

  createIsolate(place: number): Isolate {
    const isolate = this.#world.createIsolate(place, this.isolate());
    this.clock(isolate.clock);
    isolate.listen();
    return isolate;
  }

  /** Sends many new clients to one isolate at once, which evicts other clients from its table. */
  #flood(): void {
    const isolate = this.#any(this.#world.isolates);
    if (isolate === undefined) {
      return;
    }
    this.#count("evict");
    for (let index = 0; index < FLOOD_CLIENTS; index += 1) {
      isolate.request({ client: `ip=s${index}`, cost: 1, rules: [0] }, () => {});
    }
  }

  #step(): void {
    const clocks = [...this.#world.isolates, ...this.#world.owners.values(), ...this.#world.hubs].map(
      ({ clock }) => clock,
    );
    const clock = this.#any(clocks);
    if (clock === undefined) {
      return;
    }
    this.#count("step");
    clock.step((2 * this.#random() - 1) * SKEW_MS);
  }

  /** Ends all faults. Clock offsets shrink to what the protocol allows. */
  clearFaults(): void {
    this.#over = true;
    this.#world.network.faultRates = NO_FAULTS;
    for (const channel of this.#channels()) {
      channel.cut = false;
      channel.overloaded = false;
    }
    for (const owner of this.#world.owners.values()) {
      if (owner.stale !== undefined) {
        owner.end(owner.stale);
      }
      this.#correctClock(owner.clock);
    }
    for (const one of [...this.#world.isolates, ...this.#world.hubs]) {
      this.#correctClock(one.clock);
    }
    for (const one of [...this.#world.isolates, ...this.#world.hubs, ...this.#world.owners.values()]) {
      one.isBroken = false;
    }
  }

  #correctClock(clock: Clock): void {
    clock.stopDrift();
    clock.step(Math.max(-400, Math.min(400, clock.aheadMs)));
  }
}

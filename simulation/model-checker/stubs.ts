/**
 * Replacements for the simulator's scheduler, network and hubs. They hand each timer and message to the model world
 * instead of running it.
 */
import { once, VirtualScheduler } from "../../cli/traffic/replay/simulation/scheduler.ts";
import { REGIONS, type Region } from "../../shared/places/region.ts";
import type { Announcement } from "../../shared/protocol/messages.ts";
import { Clock } from "../simulator/clock.ts";
import { Hub } from "../simulator/hub.ts";
import { Isolate } from "../simulator/isolate.ts";
import { Network } from "../simulator/network.ts";
import type { World } from "../simulator/world.ts";
import type { Opened } from "./rewrite.ts";

/** The region of all parties. */
export const REGION = REGIONS[0] as Region;

interface Timer {
  readonly at: number;
  readonly run: () => void;
}

/** An isolate that receives all announcements without a hub connection. */
export class ConnectedIsolate extends Isolate {
  override get isConnected(): boolean {
    return true;
  }

  override listen(): void {}

  protected override ensureSubscribed(): void {}
}

/** A timeout whose awaited event has already happened does nothing. Keeping it would only multiply the orders. */
const ALREADY_RUN = once(() => {});
ALREADY_RUN();
function hasRun(run: (() => void) & Partial<Opened>): boolean {
  const { $site, $read } = ALREADY_RUN as Partial<Opened>;
  const isOnce = $site !== undefined && run.$site === $site;
  return isOnce && run.$read?.().includes(true) === $read?.().includes(true);
}

/** Keeps the timers of each party separate, until the script is over. */
export class Timers extends VirtualScheduler {
  /** The party whose event is running. Without one, this class behaves like the simulator's scheduler. */
  party: number | undefined;
  /** By party, then by time. */
  readonly later: (readonly Timer[])[] = [];
  /** The tasks that belong to the running event. */
  readonly immediate: (() => void)[] = [];

  override at(at: number, run: () => void): void {
    const { party, later } = this;
    if (party === undefined) {
      super.at(at, run);
    } else if (at <= this.now) {
      this.immediate.push(run);
    } else {
      later[party] = [...(later[party] ?? []), { at, run }].sort((one, other) => one.at - other.at);
    }
  }

  /** Adds a party's due timers to the running event. */
  wake(party: number): void {
    const timers = this.later[party] ?? [];
    this.party = party;
    this.immediate.push(...timers.filter(({ at }) => at <= this.now).map(({ run }) => run));
    this.later[party] = timers.filter(({ at }) => at > this.now);
  }

  endEvent(): void {
    const { party, later } = this;
    if (party !== undefined) {
      later[party] = later[party]?.filter(({ run }) => !hasRun(run)) ?? [];
    }
    this.party = undefined;
  }
}

export class ManualNetwork extends Network {
  override readonly carry: Network["carry"];

  constructor(world: World, carry: Network["carry"]) {
    super(world.scheduler, world.random, world.tally);
    this.carry = carry;
  }
}

export class ForwardingHub extends Hub {
  override readonly announce: Hub["announce"];

  constructor(world: World, announce: (announcements: readonly Announcement[]) => void) {
    super(world, new Clock(world.scheduler));
    this.announce = announce as Hub["announce"];
  }
}

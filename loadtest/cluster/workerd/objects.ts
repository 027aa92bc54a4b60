/**
 * The production Durable Objects, with simulated latency. Every delay is a timer that the object awaits. Its other
 * events run meanwhile, and a caller gets the real object's errors, including resets.
 */

import type { AccuracyStats } from "../../../plugins/accuracy/logic/messages.ts";
import { Collector } from "../../../plugins/usage/collector.ts";
import { toEpochHour } from "../../../plugins/usage/logic/parts.ts";
import { KeyOwner, RegionHub } from "../../../presets/objects.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import { epochMs } from "../../../shared/time.ts";
import { Exchange, getLink, type Link, LinkError } from "./links.ts";
import { owners, ownerToHubMs, placeOwner, toOwnerMs } from "./placement.ts";
import { OVERLOADED } from "./pop-protocol.ts";
import { callEnded, callStarted } from "./traffic.ts";

type OwnerEnv = ConstructorParameters<typeof KeyOwner>[1];

/** The binding through which the core service reaches the hubs. */
export interface HubsEnv {
  readonly REGION_HUB: DurableObjectNamespace<ClusterRegionHub>;
}

/** Every announcement goes to every hub, so counting the frames to one of them counts announcements. */
const [COUNTED_REGION] = REGIONS;
/** Names the POP where the owner that calls a hub is located. */
const FROM_HEADER = "x-cluster-from";
/** Longer than any deadline. */
const LOST_CALL_MS = 20_000;

let announcements = 0;
/** Returns the number of announcements since the start. */
export const getAnnouncementCount = (): number => announcements;

/** The names of the collectors that refuse all calls. */
export const stoppedCollectors = new Set<string>();
const COLLECTOR_METHODS = ["used", "usageSince", "usage", "storeHeldUsage", "finalUsage"] as const;
/** How far back `readStoredUsage` looks. */
const STORED_HOURS = 7 * 24;

const getName = (ctx: DurableObjectState): string => {
  if (ctx.id.name === undefined) {
    throw new Error("the cluster's Durable Objects must be addressed by name");
  }
  return ctx.id.name;
};

/** Hangs until the caller has given up, and then fails. */
async function loseReply(link: Link): Promise<never> {
  await scheduler.wait(LOST_CALL_MS);
  throw new LinkError(link);
}

/** A KeyOwner with simulated latency. */
export class ClusterKeyOwner extends KeyOwner {
  constructor(ctx: DurableObjectState, env: OwnerEnv) {
    super(ctx, withDistantHubs(getName(ctx), env));
  }

  static {
    for (const name of COLLECTOR_METHODS) {
      Object.defineProperty(ClusterKeyOwner.prototype, name, {
        configurable: true,
        writable: true,
        value(this: ClusterKeyOwner, ...args: unknown[]): unknown {
          if (stoppedCollectors.has(getName(this.ctx))) {
            throw new Error("the collector was stopped by /api/fault");
          }
          return Reflect.apply(KeyOwner.prototype[name], this, args);
        },
      });
    }
  }

  /** Sums the usage in a collector's storage. Unlike a report, this fetches nothing from the other collector. */
  readStoredUsage(): number {
    const to = toEpochHour(epochMs(Date.now())) + 1;
    const rows = new Collector(this.ctx.storage.sql).read({ from: to - STORED_HOURS, to, by: "hour" });
    return rows.reduce((sum, [, , allowed, rejected]) => sum + allowed + rejected, 0);
  }

  /** Calls `ask` over a POP's link, with half the round trip in each direction. */
  askFrom(pop: string, frame: Uint8Array): Promise<Uint8Array> {
    return this.#call(pop, async () => {
      callStarted(pop, frame);
      try {
        return await this.ask(frame);
      } finally {
        callEnded();
      }
    });
  }

  /** Calls `command` over a POP's link. */
  commandFrom(pop: string, frame: Uint8Array): Promise<Uint8Array> {
    return this.#call(pop, () => this.command(frame));
  }

  /** Calls `observe` over a POP's link. These reports of sampled keys never trigger a fault for the next call. */
  observeFrom(pop: string, report: Uint8Array): Promise<boolean> {
    return this.#callWithoutFault(pop, () => this.observe(report));
  }

  /** Calls `accuracy` over a POP's link. */
  accuracyFrom(pop: string): Promise<AccuracyStats | null> {
    return this.#callWithoutFault(pop, async () => this.accuracy());
  }

  async #callWithoutFault<T>(pop: string, call: () => Promise<T>): Promise<T> {
    const owner = getName(this.ctx);
    const exchange = new Exchange(getLink([pop, "owner"]));
    await exchange.travelOrHang(toOwnerMs(pop, owner));
    placeOwner(owner, pop);
    const reply = await call();
    await exchange.travelOrHang(toOwnerMs(pop, owner));
    return reply;
  }

  async #call<T>(pop: string, call: () => Promise<T>): Promise<T> {
    const owner = getName(this.ctx);
    const link = getLink([pop, "owner"]);
    const exchange = new Exchange(link);
    const fault = link.disarm();
    await exchange.travelOrHang(toOwnerMs(pop, owner));
    if (fault === "overloaded") {
      throw new Error(OVERLOADED);
    }
    const placement = placeOwner(owner, pop);
    placement.callsStarted += 1;
    placement.callsRunning += 1;
    try {
      const reply = call();
      if (fault === "reset") {
        this.die();
      }
      return await reply;
    } finally {
      placement.callsRunning -= 1;
      await exchange.travelOrHang(toOwnerMs(pop, owner));
      if (fault === "lost") {
        await loseReply(link);
      }
    }
  }

  /** An owner without clients loses its location. The next POP that calls it decides the new one. */
  override async alarm(): Promise<void> {
    await super.alarm();
    const owner = getName(this.ctx);
    const keepsNothing = (await this.ctx.storage.getAlarm()) === null;
    if (keepsNothing && owners.get(owner)?.callsRunning === 0) {
      owners.delete(owner);
    }
  }

  /** Drops the object's memory as a crash would. Every call in it is rejected with `durableObjectReset`. */
  die(): void {
    this.ctx.abort("killed by /api/fault");
  }
}

function withDistantHubs(owner: string, env: OwnerEnv): OwnerEnv {
  const hubs = env.REGION_HUB as unknown as HubsEnv["REGION_HUB"];
  const distant = {
    getByName: (region: string) => ({
      fetch: (url: string, call: RequestInit): Promise<Response> => {
        if (region === COUNTED_REGION) {
          announcements += 1;
        }
        // An owner that only an alarm or an inspection has woken may have no location. Its calls then have no
        // latency.
        const pop = owners.get(owner)?.pop;
        const headers = pop === undefined ? {} : { [FROM_HEADER]: pop };
        return hubs.getByName(region).fetch(url, { ...call, headers });
      },
    }),
  };
  return { ...env, REGION_HUB: distant as unknown as OwnerEnv["REGION_HUB"] };
}

/** A RegionHub with simulated latency from the owners. `HubLink` adds the latency from the POPs. */
export class ClusterRegionHub extends RegionHub {
  /** Delays an owner's call. The delay runs in the hub, so an announcement arrives even if its owner is then reset. */
  override async fetch(request: Request): Promise<Response> {
    const pop = request.headers.get(FROM_HEADER);
    const ms = pop === null ? 0 : ownerToHubMs(pop, getName(this.ctx));
    if (ms > 0) {
      await scheduler.wait(ms);
    }
    return super.fetch(request);
  }

  /** Drops the object's memory as a crash would. */
  die(): void {
    this.ctx.abort("killed by /api/fault");
  }
}

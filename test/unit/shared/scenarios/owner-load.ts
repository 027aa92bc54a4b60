/**
 * Measures the load on owners in the simulator, which allows higher request rates than a real test. Each POP has one
 * isolate, and distances are realistic.
 */

import type { Decision } from "../../../../shared/isolate/decision.ts";
import { getRegion } from "../../../../shared/places/region.ts";
import type { Isolate } from "../../../../simulation/simulator/isolate.ts";
import { Observer } from "../../../../simulation/simulator/observer.ts";
import type { Request } from "../../../../simulation/simulator/request.ts";
import { World } from "../../../../simulation/simulator/world.ts";
import { resolvePops } from "../../../../simulation/tools/pops.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";

const SEED = 1;
/** The time after the last request until all are decided. It is twice the longest automatic timeout. */
const DRAIN_MS = 2_000;

export interface Load {
  readonly pops: readonly string[];
  /** The rule, as in wrangler.toml. */
  readonly rule: object;
  /** The number of clients. Each sends its requests to all POPs. */
  readonly clients: number;
  /** The requests per second, which are evenly spaced and rotate through the POPs. */
  readonly rate: number;
  /** The time before the measurement, in which claims are made and announced. */
  readonly warmUpMs: number;
  /** The duration of the measurement. */
  readonly measuredMs: number;
  /** Makes the owners unreachable during the measurement. */
  readonly isUnreachable?: boolean;
  /** Adds `ms` to every round trip to an owner, from `atMs` after the start. */
  readonly addedDelay?: { readonly atMs: number; readonly ms: number };
}

/** The number of measured requests, by how they were decided. */
interface DecisionCounts {
  credit: number;
  owner: number;
  blocked: number;
  /** Decided by `on_failure` on arrival. */
  degradedAtOnce: number;
  /** Decided by `on_failure` after a timeout. */
  timedOut: number;
  /** The longest wait of any request. */
  longestWaitMs: number;
}

/** The results of the measurement. */
export interface LoadResult extends Readonly<DecisionCounts> {
  readonly rate: number;
  readonly seconds: number;
  readonly requests: number;
  /** The lease requests that owners handled. */
  readonly asks: number;
  /** RPCs to owners. */
  readonly calls: number;
  readonly rowsWritten: number;
  /** RPCs from owners to hubs. */
  readonly announcements: number;
  /** The most requests that waited in one isolate at the same time. */
  readonly maxWaiting: number;
}

/** The same load gives the same results on every machine. */
export function simulateLoad(load: Load): LoadResult {
  const counter = new DecisionCounter();
  const { world, isolates } = createWorld(load, counter);
  const stream = new RequestStream(load, world, isolates);
  if (load.addedDelay !== undefined) {
    stream.sendUntil(load.addedDelay.atMs);
    for (const { toOwner } of world.links) {
      toOwner.delayMs = load.addedDelay.ms;
    }
  }
  stream.sendUntil(load.warmUpMs);
  if (load.isUnreachable === true) {
    for (const { toOwner } of world.links) {
      toOwner.cut = true;
    }
  }
  const before = { ...world.tally };
  counter.from = world.scheduler.now;
  stream.maxWaiting = 0;
  stream.sendUntil(load.warmUpMs + load.measuredMs);
  const { requests, asks, calls, rowsWritten, announcements } = world.tally;
  world.runUntil(world.scheduler.now + DRAIN_MS);
  return {
    rate: load.rate,
    seconds: load.measuredMs / 1000,
    requests: requests - before.requests,
    ...counter.decidedBy,
    asks: asks - before.asks,
    calls: calls - before.calls,
    rowsWritten: rowsWritten - before.rowsWritten,
    announcements: announcements - before.announcements,
    maxWaiting: stream.maxWaiting,
  };
}

function createWorld({ pops, rule }: Load, observer: Observer) {
  const rules = readRules([rule]);
  const places = resolvePops(pops).map(({ city }) => ({
    ...city,
    region: getRegion(city.continent, city.longitude),
  }));
  const world = new World({ rules, places, random: seededRandom(SEED), observer });
  return { world, isolates: pops.map((pop, place) => world.createIsolate(place, { pop })) };
}

/** Sends evenly spaced requests to the POPs in turn. */
class RequestStream {
  maxWaiting = 0;
  readonly #load: Load;
  readonly #world: World;
  readonly #isolates: readonly Isolate[];
  readonly #start: number;
  #sent = 0;

  constructor(load: Load, world: World, isolates: readonly Isolate[]) {
    this.#load = load;
    this.#world = world;
    this.#isolates = isolates;
    this.#start = world.scheduler.now;
  }

  /** Sends the requests that are due up to `ms` after the start. */
  sendUntil(ms: number): void {
    const { rate, clients } = this.#load;
    const pops = this.#isolates.length;
    const rules = [0];
    for (let at = (1000 * this.#sent) / rate; at < ms; at = (1000 * this.#sent) / rate) {
      this.#world.runUntil(this.#start + at);
      const isolate = this.#isolates[this.#sent % pops] as Isolate;
      const client = `ip=client-${Math.floor(this.#sent / pops) % clients}`;
      isolate.request({ client, rules, cost: 1 }, () => {});
      this.maxWaiting = Math.max(this.maxWaiting, isolate.waiting.size);
      this.#sent += 1;
    }
    this.#world.runUntil(this.#start + ms);
  }
}

class DecisionCounter extends Observer {
  /** Earlier requests are not counted. */
  from = Number.POSITIVE_INFINITY;
  readonly decidedBy: DecisionCounts = {
    credit: 0,
    owner: 0,
    blocked: 0,
    degradedAtOnce: 0,
    timedOut: 0,
    longestWaitMs: 0,
  };

  override onDecision({ at, isolate }: Request, { how }: Decision): void {
    if (at < this.from) {
      return;
    }
    const waitedMs = isolate.world.scheduler.now - at;
    const { decidedBy } = this;
    decidedBy.longestWaitMs = Math.max(decidedBy.longestWaitMs, waitedMs);
    if (how !== "degraded") {
      decidedBy[how] += 1;
    } else {
      decidedBy[waitedMs === 0 ? "degradedAtOnce" : "timedOut"] += 1;
    }
  }
}

/** Measures how long requests wait on a site with visitors all over the world, whose isolates start on demand. */
import { CITIES } from "../../shared/places/cities.ts";
import { HOSTING_CODES } from "../simulator/place-data.ts";
import { drawBelow, type Random, seededRandom, seedFor } from "../tools/random.ts";
import type { Actor } from "../virtual-platform/clock.ts";
import type { Pop } from "../virtual-platform/places.ts";
import { Platform, type StartTimes } from "../virtual-platform/platform.ts";
import type { Application, Limiter, WorkerInstance } from "./limiters.ts";
import { MINUTE, type Traffic } from "./traffic.ts";

const POPS: readonly Pop[] = Array.from(CITIES.values(), (city) => ({ ...city, colo: city.code }));
const HOSTS: readonly Pop[] = POPS.filter(({ colo }) => HOSTING_CODES.has(colo));

/** Both values are assumptions. */
const ISOLATES_PER_POP = 4;
const EVICT_AFTER_IDLE_MS = 5 * MINUTE;
/** Until then, more isolates are new than on a site that has been running. */
export const WARM_UP_MS: number = EVICT_AFTER_IDLE_MS + MINUTE;

export interface Site extends Application {
  readonly traffic: Traffic;
  /** When the traffic ends, including the warm-up. */
  readonly lengthMs: number;
  readonly objectStartMs?: StartTimes | undefined;
}

export interface Wait {
  /** From the request's arrival to its response. The handler takes no time. */
  readonly ms: number;
  readonly isFirstOfClient: boolean;
  readonly isFirstOfIsolate: boolean;
}

interface Isolate extends Actor, WorkerInstance {
  usedAt: number;
}

/** Returns a function that draws a POP. The POPs are ranked at random, and the k-th gets 1/k of the first one's share. */
function rankPops(random: Random): () => Pop {
  const tickets = POPS.map((pop) => ({ pop, rank: random() }))
    .sort((a, b) => a.rank - b.rank)
    .flatMap(({ pop }, index) => Array<Pop>(Math.round(1_000 / (index + 1))).fill(pop));
  return () => tickets[drawBelow(random, tickets.length)] as Pop;
}

/** Returns the wait of each request after the warm-up. A seed gives every limiter the same requests. */
export async function measureWaits(limiter: Limiter, site: Site, seed: number): Promise<readonly Wait[]> {
  const { traffic, lengthMs, objectStartMs } = site;
  const platform = new Platform(seed, limiter.loadObjectClass, { hosts: HOSTS, objectStartMs });
  const { clock, errors, onError } = platform;
  const random = seededRandom(seedFor(seed, "visits"));
  const drawPop = rankPops(random);
  const requests = traffic(random, ISOLATES_PER_POP)
    .filter(({ at }) => at < lengthMs)
    .sort((a, b) => a.at - b.at);
  const homes = new Map<number, Pop>();
  const isolates = new Map<string, Isolate>();

  function startIsolate(name: string, place: Pop): Isolate {
    const worker = platform.load((globals) => limiter.loadWorker(globals, platform, place, site));
    const isolate: Isolate = { ...worker, place, usedAt: clock.now };
    const evictWhenIdle = (): void => {
      const evictAt = isolate.usedAt + EVICT_AFTER_IDLE_MS;
      if (clock.now < evictAt) {
        clock.at(evictAt, { place }, evictWhenIdle);
      } else {
        isolate.hasEnded = true;
        isolates.delete(name);
      }
    };
    isolates.set(name, isolate);
    evictWhenIdle();
    return isolate;
  }

  const start = clock.now;
  const waits: Wait[] = [];
  let unanswered = requests.length;
  for (const [index, request] of requests.entries()) {
    const arrivedAt = start + request.at;
    await clock.runUntil(arrivedAt);
    const isFirstOfClient = !homes.has(request.client);
    const pop = homes.getOrInsertComputed(request.client, () => drawPop());
    const name = `${pop.colo} ${request.isolate}`;
    const isFirstOfIsolate = !isolates.has(name);
    const isolate = isolates.get(name) ?? startIsolate(name, pop);
    isolate.usedAt = arrivedAt;
    const record = (): void => {
      unanswered -= 1;
      if (request.at >= WARM_UP_MS) {
        waits.push({ ms: clock.now - arrivedAt, isFirstOfClient, isFirstOfIsolate });
      }
    };
    clock.at(arrivedAt, isolate, () => isolate.handle(request, () => {}).then(record, onError));
    if (index % 1_000 === 0) {
      platform.freeMemory();
    }
  }
  await clock.runUntil(clock.now + MINUTE);
  if (errors.length > 0) {
    throw errors[0];
  }
  if (unanswered > 0) {
    throw new Error(`${unanswered} requests got no response`);
  }
  return waits;
}

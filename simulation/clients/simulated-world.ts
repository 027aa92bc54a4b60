/** Implements `ClientWorld` with the simulator's isolates, owners and hubs, without faults. */

import { findCity } from "../../shared/places/cities.ts";
import { getRegion } from "../../shared/places/region.ts";
import type { Isolate } from "../simulator/isolate.ts";
import { World, type WorldPlace } from "../simulator/world.ts";
import { seededRandom, seedFor } from "../tools/random.ts";
import { readRules } from "../tools/read-rules.ts";
import type {
  ClientRequest,
  ClientResponse,
  ClientWorld,
  ClientWorldOptions,
  OpenClientWorld,
} from "./world.ts";

/**
 * The interval of other clients' requests, which keep each isolate connected to its hub. With only one request per
 * second, isolates would miss some revocations.
 */
const BACKGROUND_INTERVAL_MS = 50;
/**
 * The client table's maximum size is ample. It starts small, because allocating all of it would take longer than a
 * scenario.
 */
const TABLE = { sets: 1_024, first: 16 };

export const openSimulatedWorld: OpenClientWorld = (options) => new SimulatedWorld(options);

class SimulatedWorld implements ClientWorld {
  readonly #world: World;
  readonly #isolates: Isolate[];
  readonly #allRules: readonly number[];
  /** How long the background requests continue after the scenario's last request. */
  readonly #backgroundMs: number;
  #lastRequest = Number.NEGATIVE_INFINITY;
  #nextBackgroundAt: number;

  constructor({ rules: configured, isolates, seed }: ClientWorldOptions) {
    const rules = readRules(configured);
    const codes = [...new Set(isolates)];
    const random = seededRandom(seedFor(seed, "network"));
    const world = new World({ rules, places: codes.map(getPlace), random });
    this.#world = world;
    this.#allRules = rules.map((_, index) => index);
    this.#isolates = isolates.map((code) => world.createIsolate(codes.indexOf(code), { table: TABLE }));
    const longestWindow = Math.max(...rules.map(({ window }) => window));
    this.#backgroundMs = 2 * longestWindow;
    this.#nextBackgroundAt = this.now;
    // Make the isolates older than any window, and start the scenario at a random point in a window.
    this.runUntil(this.now + (3 + world.random()) * longestWindow);
  }

  get now(): number {
    return this.#world.scheduler.now;
  }

  get calls(): number {
    return this.#world.tally.calls;
  }

  request(at: number, request: ClientRequest, done: (response: ClientResponse) => void): void {
    const { client, cost = 1, rules = this.#allRules } = request;
    const arrivedAt = this.now;
    this.#lastRequest = arrivedAt;
    this.#getIsolate(at).request({ client: `ip=${client}`, cost, rules }, ({ decision }) => {
      if (decision === undefined) {
        throw new Error("a request was allowed without a decision");
      }
      done({ admitted: decision.admitted, retryAt: decision.retryAt, waited: this.now > arrivedAt });
    });
  }

  evict(at: number): void {
    const isolate = this.#getIsolate(at);
    this.#world.evict(isolate);
    const next = this.#world.createIsolate(isolate.place, { table: TABLE });
    next.listen();
    this.#isolates[at] = next;
  }

  step(): boolean {
    const { scheduler } = this.#world;
    if (scheduler.nextAt === Number.POSITIVE_INFINITY) {
      return false;
    }
    if (
      this.#nextBackgroundAt <= scheduler.nextAt &&
      this.#nextBackgroundAt <= this.#lastRequest + this.#backgroundMs
    ) {
      this.#sendBackgroundRequests();
      return true;
    }
    return this.#world.step();
  }

  runUntil(time: number): void {
    this.#sendBackgroundUntil(Math.min(time, this.#lastRequest + this.#backgroundMs));
    // Skip the background requests in a long pause. The isolates reconnect just before it ends.
    this.#nextBackgroundAt = Math.max(this.#nextBackgroundAt, time - BACKGROUND_INTERVAL_MS);
    this.#sendBackgroundUntil(time);
    this.#world.runUntil(time);
  }

  #sendBackgroundUntil(time: number): void {
    while (this.#nextBackgroundAt <= time) {
      this.#sendBackgroundRequests();
    }
  }

  #sendBackgroundRequests(): void {
    this.#world.runUntil(this.#nextBackgroundAt);
    for (const isolate of this.#isolates) {
      isolate.listen();
    }
    this.#nextBackgroundAt = Math.max(this.#nextBackgroundAt, this.now) + BACKGROUND_INTERVAL_MS;
  }

  #getIsolate(at: number): Isolate {
    const isolate = this.#isolates[at];
    if (isolate === undefined) {
      throw new RangeError(`there is no isolate ${at}`);
    }
    return isolate;
  }
}

export function getPlace(code: string): WorldPlace {
  const city = findCity(code);
  if (city === undefined) {
    throw new RangeError(`unknown POP ${code}`);
  }
  const { latitude, longitude, continent } = city;
  return { code, latitude, longitude, region: getRegion(continent, longitude) };
}

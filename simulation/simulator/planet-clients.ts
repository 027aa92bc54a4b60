/**
 * Tracks each client of a planet run under each rule: its allowed cost against the maximum overshoot, and the isolates
 * that served it.
 */

import type { KeyHasher } from "../../shared/keys/key.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import { getWindowBound } from "../../shared/rules/bounds/bound.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../shared/rules/window-alignment.ts";
import { type EpochMs, epochMs, type WindowAlignment, windowAt, windowEnd } from "../../shared/time.ts";
import type { Arrival } from "./arrival.ts";
import type { TrackedClient } from "./block-skew.ts";
import type { Isolate } from "./isolate.ts";
import { type Admission, RecentAdmissions } from "./recent-admissions.ts";
import type { World } from "./world.ts";

/** A client exceeded the maximum overshoot within one window. */
export interface BoundViolation {
  readonly rule: string;
  readonly client: number;
  readonly admitted: number;
  readonly isolates: number;
  readonly bound: number;
}

/** Returns the most that this many isolates may allow together within one window. */
export type GetBound = (rule: Rule, isolates: number) => number;

const guaranteed: GetBound = ({ limit, threshold, grace }, sources) =>
  getWindowBound({ limit, threshold, grace, sources });

/** Clocks have a resolution of 1 ms, so a duration may be off by one at either end. */
const CLOCK_ROUNDING_MS = 2;

export class PlanetClient implements TrackedClient {
  /** All requests of the client share this object. */
  readonly arrival: Arrival;
  /** The client's worst violation. */
  violation: BoundViolation | undefined;
  readonly #number: number;
  readonly #rule: Rule;
  readonly #getBound: GetBound;
  readonly #grid: WindowAlignment;
  readonly #recent = new RecentAdmissions<Admission & { readonly by: Isolate }>();
  /** How many of the recent requests each isolate allowed. */
  readonly #isolates = new Map<Isolate, number>();
  #seen = { window: -1, by: new Set<Isolate>() };

  constructor(number: number, rule: Rule, arrival: Arrival, grid: WindowAlignment, getBound: GetBound) {
    this.#number = number;
    this.#rule = rule;
    this.arrival = arrival;
    this.#grid = grid;
    this.#getBound = getBound;
  }

  windowAt(time: number): number {
    return windowAt(this.#grid, epochMs(time));
  }

  windowEnd(window: number): EpochMs {
    return windowEnd(this.#grid, window);
  }

  seenIn(window: number): Set<Isolate> {
    if (this.#seen.window !== window) {
      this.#seen = { window, by: new Set() };
    }
    return this.#seen.by;
  }

  /** Records an allowed request. Returns the client's overshoot as a fraction of the maximum overshoot. */
  admit(by: Isolate, at: number): number {
    const { name, limit, window } = this.#rule;
    this.#recent.removeUntil(at - (window - CLOCK_ROUNDING_MS), (one) => this.#count(one.by, -1));
    this.#recent.add({ at, cost: 1, by });
    this.#count(by, 1);
    const { sum: admitted } = this.#recent;
    if (admitted <= limit) {
      return 0;
    }
    const isolates = this.#isolates.size;
    const max = this.#getBound(this.#rule, isolates);
    const { admitted: before = 0, bound: mostBefore = 0 } = this.violation ?? {};
    if (admitted - max > before - mostBefore) {
      this.violation = { rule: name, client: this.#number, admitted, isolates, bound: max };
    }
    return max > limit ? (admitted - limit) / (max - limit) : 0;
  }

  #count(isolate: Isolate, more: number): void {
    const count = (this.#isolates.get(isolate) ?? 0) + more;
    if (count === 0) {
      this.#isolates.delete(isolate);
    } else {
      this.#isolates.set(isolate, count);
    }
  }
}

export class PlanetClients {
  readonly #world: World;
  readonly #getBound: GetBound;
  readonly #all = new Map<number, PlanetClient>();
  readonly #byHash = new Map<KeyHash, PlanetClient>();

  constructor(world: World, getBound: GetBound = guaranteed) {
    this.#world = world;
    this.#getBound = getBound;
  }

  /** @param number the client's index */
  under(ruleIndex: number, number: number): PlanetClient {
    const { rules, hashers, scheduler } = this.#world;
    const at = number * rules.length + ruleIndex;
    const known = this.#all.get(at);
    if (known !== undefined) {
      return known;
    }
    const [rule, hasher] = [rules[ruleIndex] as Rule, hashers[ruleIndex] as KeyHasher];
    // An IP address in a private network.
    const client = `ip=10.${[16, 8, 0].map((bits) => (number >>> bits) & 0xff).join(".")}`;
    const hash = hasher.hash(client);
    const grid = getWindowAlignment(rule, hasher.lo, epochMs(scheduler.now));
    const arrival = { client, rules: [ruleIndex], cost: 1 };
    const made = new PlanetClient(number, rule, arrival, grid, this.#getBound);
    this.#all.set(at, made);
    this.#byHash.set(hash, made);
    return made;
  }

  withHash(hash: KeyHash): PlanetClient | undefined {
    return this.#byHash.get(hash);
  }

  get violations(): readonly BoundViolation[] {
    return [...this.#all.values()].flatMap(({ violation }) => violation ?? []);
  }
}

/**
 * A deployment in virtual time, built from the real core: isolates, the owners of their clients, and one hub.
 * There is no latency and nothing fails, so all effects of a request are complete before the next request
 * arrives.
 */

import type { TableSize } from "../../../../shared/isolate/clients/client-table.ts";
import { HOT_KEYS_MAX } from "../../../../shared/isolate/clients/clients.ts";
import { SET_SIZE } from "../../../../shared/isolate/clients/entry.ts";
import { KeyHasher } from "../../../../shared/keys/key.ts";
import type { RequestAttributes } from "../../../../shared/request/attributes.ts";
import type { ResponseAttributes } from "../../../../shared/rules/costs/response-cost.ts";
import { KeyExtractor } from "../../../../shared/rules/keys/request-key.ts";
import { compileMatcher } from "../../../../shared/rules/matching/match.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { type EpochMs, epochMs } from "../../../../shared/time.ts";
import { type DecisionCallback, type IsolateEnvironment, ReplayIsolate } from "./isolate.ts";
import { ReplayOwners } from "./owners.ts";
import { VirtualScheduler } from "./scheduler.ts";

export interface SimulationOptions {
  readonly rules: readonly Rule[];
  /** The 256-bit secret for hashing keys. */
  readonly secret: Uint32Array;
  /** The number of isolates that receive requests, one per POP. */
  readonly isolates: number;
  /** The approximate number of clients. */
  readonly clients: number;
  readonly start: EpochMs;
  /** The number of simulations that run at the same time and share the memory budget. Defaults to 1. */
  readonly worlds?: number;
}

/**
 * The size of the client tables, in sets: the minimum per isolate, and the maximum over all simulations. That
 * is 0.3 to 75 MB.
 */
const SETS_MIN = 2 ** 10;
const SETS_MAX = 2 ** 18;

/** The isolates of a simulation together have fewer records than this. */
const RECORDS_MAX = 2 ** 16;

export class ReplaySimulation {
  readonly #scheduler: VirtualScheduler;
  readonly #owners: ReplayOwners;
  readonly #isolates: readonly ReplayIsolate[];

  constructor({ rules, secret, isolates, clients, start, worlds = 1 }: SimulationOptions) {
    this.#scheduler = new VirtualScheduler(start);
    this.#owners = new ReplayOwners(this.#scheduler, (announcement) => {
      for (const isolate of this.#isolates) {
        isolate.hear(announcement);
      }
    });
    const hashers = rules.map((rule) => new KeyHasher(secret, rule.ruleId));
    const environment: IsolateEnvironment = {
      scheduler: this.#scheduler,
      owners: this.#owners,
      match: compileMatcher(rules),
      countings: rules.map((rule) => new KeyExtractor(rule)),
      hashers,
      // A single isolate sees all requests, so it needs no spread detection.
      onSpreadSample: isolates === 1 ? () => {} : ({ request }) => this.#owners.request(request, () => {}),
    };
    const table = getTableSize(clients * rules.length, isolates * worlds);
    const recordsMax = Math.min(HOT_KEYS_MAX, Math.ceil(RECORDS_MAX / (3 + isolates)));
    this.#isolates = Array.from(
      { length: isolates },
      (_, index) =>
        new ReplayIsolate(environment, {
          isolate: (index + 1).toString(16).padStart(16, "0"),
          pop: `${index}`,
          seed: index + 1,
          rules,
          hashers,
          table,
          recordsMax,
        }),
    );
  }

  get now(): EpochMs {
    return epochMs(this.#scheduler.now);
  }

  /** The number of clients that have an account at an owner. */
  get accountCount(): number {
    return this.#owners.size;
  }

  /** Handles a request at `now`, which must never decrease. */
  request(
    attributes: RequestAttributes,
    response: ResponseAttributes,
    isolate: number,
    now: EpochMs,
    done: DecisionCallback,
  ): void {
    this.#scheduler.runUntil(now);
    (this.#isolates[isolate] as ReplayIsolate).request(attributes, response, done);
    if (this.#scheduler.nextAt <= now) {
      this.#scheduler.runUntil(now);
    }
  }

  /** Advances the clock until all waiting requests are decided. */
  end(): void {
    const { now } = this.#scheduler;
    this.#scheduler.runUntil(now + DRAIN_MS);
  }
}

/** No request waits longer than this. */
const DRAIN_MS = 60_000;

function getTableSize(entries: number, tables: number): TableSize {
  // Twice as many slots as clients, so that clients rarely evict each other.
  const neededSets = 2 ** Math.ceil(Math.log2((2 * entries) / SET_SIZE + 1));
  const maxSets = 2 ** Math.floor(Math.log2(SETS_MAX / tables));
  return { sets: Math.max(SETS_MIN, Math.min(neededSets, maxSets)) };
}

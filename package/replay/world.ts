/**
 * A deployment in virtual time, made of the core: isolates, the owners of their clients, and one hub. There is no distance
 * between them and nothing fails, so all that a request leads to has happened before the next one comes.
 */

import { HOT_KEYS_MAX } from "../../shared/isolate/clients.ts";
import { SET_SIZE } from "../../shared/isolate/entry.ts";
import type { TableSize } from "../../shared/isolate/quiet-table.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import { REGIONS } from "../../shared/places/region.ts";
import type { Traits } from "../../shared/request/traits.ts";
import type { AnswerTraits } from "../../shared/rules/answers.ts";
import { compileMatcher } from "../../shared/rules/match.ts";
import { Counting } from "../../shared/rules/requested.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { Spread } from "../../shared/spread/hub.ts";
import type { Sighting } from "../../shared/spread/sightings.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import { Agenda } from "./agenda.ts";
import { type Decided, Isolate, type Surroundings } from "./isolate.ts";
import { Owners } from "./owners.ts";

export interface WorldOptions {
  readonly rules: readonly Rule[];
  /** 256 bits that keys are hashed under. */
  readonly secret: Uint32Array;
  /** Isolates that requests come in at, one for each location. */
  readonly isolates: number;
  /** About so many clients there are. */
  readonly clients: number;
  readonly start: EpochMs;
  /** Worlds that are there at once, and share the memory; 1 unless given. */
  readonly worlds?: number;
}

/** Sets of clients that there is room for, in one isolate and in all of all worlds: 0.3 to 75 MB. */
const SETS_MIN = 2 ** 10;
const SETS_MAX = 2 ** 18;

export class World {
  readonly #agenda: Agenda;
  readonly #owners: Owners;
  readonly #isolates: readonly Isolate[];
  readonly #hub = new Spread(REGIONS[0]);

  constructor({ rules, secret, isolates, clients, start, worlds = 1 }: WorldOptions) {
    this.#agenda = new Agenda(start);
    this.#owners = new Owners(this.#agenda, (news) => {
      for (const isolate of this.#isolates) isolate.hear(news);
    });
    const hashers = rules.map((rule) => new KeyHasher(secret, rule.version));
    const around: Surroundings = {
      agenda: this.#agenda,
      owners: this.#owners,
      match: compileMatcher(rules),
      countings: rules.map((rule) => new Counting(rule)),
      hashers,
      // A single isolate sees all there is.
      sighted: isolates === 1 ? () => {} : (sighting) => this.#sighted(sighting),
    };
    const table = tableFor(clients * rules.length, isolates * worlds);
    const recordsMax = Math.ceil((4 * HOT_KEYS_MAX) / (3 + isolates));
    this.#isolates = Array.from(
      { length: isolates },
      (_, at) =>
        new Isolate(around, {
          ...{ isolate: (at + 1).toString(16).padStart(16, "0"), pop: `${at}`, seed: at + 1 },
          ...{ rules, hashers, table, recordsMax },
        }),
    );
  }

  get now(): EpochMs {
    return epochMs(this.#agenda.now);
  }

  /** Clients that an owner counts. */
  get owned(): number {
    return this.#owners.size;
  }

  /** A request comes in at a time, which never goes back. */
  request(traits: Traits, answer: AnswerTraits, isolate: number, now: EpochMs, done: Decided): void {
    this.#agenda.runUntil(now);
    (this.#isolates[isolate] as Isolate).request(traits, answer, done);
    if (this.#agenda.nextAt <= now) this.#agenda.runUntil(now);
  }

  /** Those who still wait are decided. */
  end(): void {
    const { now } = this.#agenda;
    this.#agenda.runUntil(now + LAST_MS);
  }

  /** A client that is seen in many places, and seldom in each. */
  #sighted(sighting: Sighting): void {
    const { claims } = this.#hub.take([sighting], this.now, true);
    for (const claim of claims) this.#owners.ask(claim.ask, () => this.#hub.claimed(claim));
  }
}

/** No request waits for longer. */
const LAST_MS = 60_000;

function tableFor(entries: number, tables: number): TableSize {
  // Twice as many places as clients, so that hardly one takes the place of another.
  const wanted = 2 ** Math.ceil(Math.log2((2 * entries) / SET_SIZE + 1));
  const most = 2 ** Math.floor(Math.log2(SETS_MAX / tables));
  return { sets: Math.max(SETS_MIN, Math.min(wanted, most)) };
}

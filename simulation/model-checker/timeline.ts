/**
 * The clock of a model world, which jumps from one relevant time to the next. The due time of a timer is always
 * relevant. While a request is outstanding or a message is late, so are all times in a party's state, and the times one
 * and two windows after a decision.
 */

import { getBannedUntil } from "../../shared/owner/account.ts";
import { decodeRow } from "../../shared/owner/row.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getIdleMs, getRetentionMs } from "../simulator/retention.ts";
import { START, type World } from "../simulator/world.ts";
import type { InFlightMessages } from "./messages.ts";
import type { Script } from "./scripts.ts";
import type { Timers } from "./stubs.ts";

/**
 * Lists when the stored leases and bans expire. A snapshot sees rows only as bytes, and a crashed owner has no other
 * state.
 */
export const listStoredTimes = ({ owners }: World): readonly number[] =>
  [...owners.values()]
    .flatMap(({ rows, current }) => (current === undefined ? [...rows.values()] : []))
    .flatMap((row) => decodeRow(row) ?? [])
    .flatMap((account) => [
      getBannedUntil(account),
      ...[...account.leases.all.values()].map(({ until }) => until),
    ]);

export class Timeline {
  readonly #script: Script;
  readonly #rules: readonly Rule[];
  readonly #timers: Timers;
  readonly #messages: InFlightMessages;
  /** The decision time of each request that has arrived, or 0 while it waits. */
  readonly #decidedAt: number[] = [];
  /** When the last request or late message arrived. */
  #lastActivityAt = START;
  #pausesLeft: number;
  #isPausing = false;

  constructor(script: Script, rules: readonly Rule[], timers: Timers, messages: InFlightMessages) {
    this.#script = script;
    this.#rules = rules;
    this.#timers = timers;
    this.#messages = messages;
    this.#pausesLeft = script.pauses;
  }

  /** Records the arrival of a request. Returns a function to call when it is decided. */
  requested(): () => void {
    const number = this.#decidedAt.push(0) - 1;
    this.#isPausing = false;
    this.recordActivity();
    return () => {
      this.#decidedAt[number] = this.#timers.now;
    };
  }

  recordActivity(): void {
    this.#lastActivityAt = this.#timers.now;
  }

  /** By this time owners must have deleted all state, as in a trial of the simulator. */
  get idleAt(): number {
    return this.#lastActivityAt + Math.max(getIdleMs(this.#rules), getRetentionMs(this.#rules));
  }

  get #hasOutstandingRequests(): boolean {
    return this.#decidedAt.length < this.#script.requests.length;
  }

  /**
   * Returns the next relevant time, or `undefined` if the clock may not advance or nothing changes any more.
   * @param listTimes lists the future times anywhere in the state. It is called only if they matter.
   */
  next(listTimes: () => readonly number[]): number | undefined {
    const { now, later } = this.#timers;
    const latest = Math.min(this.idleAt, this.#messages.waitsUntil(now));
    const mayPause = this.#decidedAt.length > 0 && (this.#isPausing || this.#pausesLeft > 0);
    if (latest <= now || (this.#hasOutstandingRequests && !mayPause)) {
      return undefined;
    }
    const moments = later.flatMap((timers) => timers[0]?.at ?? []);
    if (this.#hasOutstandingRequests || !this.#messages.isEmpty) {
      const windows = this.#script.midway === true ? [1 / 2, 1, 2] : [1, 2];
      const ends = this.#rules.flatMap(({ window }) =>
        this.#decidedAt.flatMap((at) => windows.map((so) => at + so * window)),
      );
      moments.push(...ends, ...listTimes());
      if (this.#script.edges === true) {
        moments.push(...moments.map((at) => at - 1));
      }
    }
    const next = Math.min(...moments.filter((at) => at > now));
    return next <= latest ? next : undefined;
  }

  pass(until: number): void {
    this.#messages.delay(this.#timers.now);
    if (!this.#isPausing && this.#hasOutstandingRequests) {
      this.#pausesLeft -= 1;
    }
    this.#isPausing = true;
    this.#timers.now = until;
  }
}

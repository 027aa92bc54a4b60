/**
 * Connects a collector to the platform: takes what hubs send, and asks the other collector for missing parts.
 */

import { type DurationMs, durationMs, epochMs } from "../shared/time.ts";
import { COLLECTOR_REGIONS, otherOf } from "../shared/usage/collectors.ts";
import {
  HOUR_MS,
  hourAt,
  readParts,
  readThrough,
  type UsageAnswer,
  type UsagePart,
  type UsageQuery,
  writeThrough,
} from "../shared/usage/parts.ts";
import { Collector } from "./collector.ts";
import type { Env } from "./env.ts";
import { Forgotten } from "./forgotten.ts";
import { TooMuch } from "./usage-sums.ts";

/**
 * Pauses between comparisons with the other collector. The second one applies if parts are known to be
 * missing.
 */
const LOOK_PAUSE: DurationMs = durationMs(60_000);
const MISSED_PAUSE: DurationMs = durationMs(2_000);

const hourNow = (): number => hourAt(epochMs(Date.now()));

export class Collecting {
  readonly #collector: Collector;
  readonly #env: Pick<Env, "KEY_OWNER">;
  readonly #other: ReturnType<typeof otherOf>;
  readonly #forgotten: Forgotten;
  #lookedAt = 0;

  constructor(storage: DurableObjectStorage, env: Pick<Env, "KEY_OWNER">, name: string | undefined) {
    this.#collector = new Collector(storage.sql);
    this.#forgotten = new Forgotten(storage);
    this.#env = env;
    this.#other = otherOf(name ?? "");
  }

  /** True if this object is a collector. */
  get isOne(): boolean {
    return this.#other !== undefined;
  }

  /**
   * Stores parts. Returns the last stored part of each source, and a task for the background, if there is
   * one.
   */
  take(text: string): { readonly answer: string; readonly later: Promise<void> | undefined } {
    const parts = this.#read(text);
    const through = this.#collector.take(parts, hourNow());
    const isMissing = parts.some(({ source, seq }) => seq > (through[source] ?? 0));
    const pause = isMissing ? MISSED_PAUSE : LOOK_PAUSE;
    const isDue = Date.now() - this.#lookedAt >= pause;
    return { answer: writeThrough(through), later: isDue ? this.#look() : undefined };
  }

  /** Drops an erased client's rows from every part that began before the erasure. */
  #read(text: string): readonly UsagePart[] {
    return readParts(text).map((part) => ({
      ...part,
      rows: part.rows.filter(([key]) => this.#forgotten.allows(key, part.since ?? part.hour * HOUR_MS)),
    }));
  }

  /** Deletes a client's usage. Returns the number of days deleted. */
  forget(key: string): number {
    this.#forgotten.add([key], epochMs(Date.now()));
    return this.#collector.forget(key, hourNow());
  }

  /** Fetches the parts that only the other collector has. */
  async #look(): Promise<void> {
    this.#lookedAt = Date.now();
    const { name, which } = this.#other ?? { name: "", which: "a" as const };
    const other = this.#env.KEY_OWNER.getByName(name, { locationHint: COLLECTOR_REGIONS[which] });
    const mine = writeThrough(this.#collector.through);
    const told = await other.usageSince(mine).catch(() => undefined);
    if (told === undefined) return;
    this.#collector.take(this.#read(told.parts), hourNow());
    this.#collector.otherHas(readThrough(told.through) ?? {}, hourNow());
  }

  /**
   * The parts that the other collector is missing.
   * @param through the last part of each source that it has
   */
  since(through: string): { readonly parts: string; readonly through: string } {
    const parts = this.#collector.missedBy(readThrough(through) ?? {}, hourNow());
    return { parts: JSON.stringify(parts), through: writeThrough(this.#collector.through) };
  }

  /** Returns `null` above ANSWERS_MAX rows. */
  read(query: UsageQuery): readonly UsageAnswer[] | null {
    try {
      return this.#collector.read(query);
    } catch (error) {
      if (error instanceof TooMuch) return null;
      throw error;
    }
  }

  /** Writes usage to its final table. Returns false if no data is left. */
  tidy(): boolean {
    this.#forgotten.add([], epochMs(Date.now()));
    return this.#collector.writeDown(hourNow());
  }
}

/** Batches calls that reach an object at about the same time, so that they share one write to storage. */

import { startTimer } from "../platform/timer.ts";

export class Batcher<Item, Result = void> {
  readonly #processBatch: (items: readonly Item[]) => Promise<Result>;
  readonly #minIntervalMs: number;
  #lastStartedAt = 0;
  #items: Item[] = [];
  #pending: Promise<Result> | undefined;

  /** @param minIntervalMs the minimum time between the starts of two batches */
  constructor(processBatch: (items: readonly Item[]) => Promise<Result>, minIntervalMs = 0) {
    this.#processBatch = processBatch;
    this.#minIntervalMs = minIntervalMs;
  }

  /** Adds items to the next batch. Resolves once that batch is processed, and rejects if it fails. */
  add(items: readonly Item[]): Promise<Result> {
    this.#items.push(...items);
    this.#pending ??= this.#runBatch();
    return this.#pending;
  }

  async #runBatch(): Promise<Result> {
    // Wait for a timer even without an interval, because the platform runs timers after all calls that have arrived.
    const delayMs = this.#minIntervalMs - Math.abs(Date.now() - this.#lastStartedAt);
    await new Promise<void>((resolve) => startTimer(resolve, delayMs));

    this.#lastStartedAt = Date.now();
    const items = this.#items;
    this.#items = [];
    this.#pending = undefined;
    return this.#processBatch(items);
  }
}

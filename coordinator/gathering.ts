/** Handles calls that reach an object at about the same time together, so that they share one write to storage. */

import { startTimer } from "./timer.ts";

export class Gathering<Item> {
  readonly #doAll: (items: readonly Item[]) => Promise<void>;
  readonly #apartMs: number;
  #begunAt = 0;
  #items: Item[] = [];
  #done: Promise<void> | undefined;

  /** @param apartMs the least time between two beginnings */
  constructor(doAll: (items: readonly Item[]) => Promise<void>, apartMs = 0) {
    this.#doAll = doAll;
    this.#apartMs = apartMs;
  }

  /** Resolves once the items are done, together with all others that have arrived by then. Rejects if they fail. */
  add(items: readonly Item[]): Promise<void> {
    this.#items.push(...items);
    this.#done ??= this.#gather();
    return this.#done;
  }

  async #gather(): Promise<void> {
    // The platform runs timers after all calls that have arrived.
    const pauseMs = this.#apartMs - Math.abs(Date.now() - this.#begunAt);
    await new Promise<void>((resolve) => startTimer(resolve, pauseMs));
    this.#begunAt = Date.now();
    const items = this.#items;
    this.#items = [];
    this.#done = undefined;
    await this.#doAll(items);
  }
}

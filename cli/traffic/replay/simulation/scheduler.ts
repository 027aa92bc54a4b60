/**
 * A scheduler in virtual time. Tasks that are due at the same time run in the order in which they were
 * scheduled.
 */

import TinyQueue from "tinyqueue";

interface ScheduledTask {
  readonly time: number;
  readonly sequence: number;
  readonly run: () => void;
}

export class VirtualScheduler {
  /** The virtual time, as Unix time in milliseconds. It may have a fraction. */
  now: number;
  readonly #tasks = new TinyQueue<ScheduledTask>([], (a, b) => a.time - b.time || a.sequence - b.sequence);
  #lastSequence = 0;

  constructor(start: number) {
    this.now = start;
  }

  get size(): number {
    return this.#tasks.length;
  }

  /** When the next task is due, or infinity if there is none. */
  get nextAt(): number {
    return this.#tasks.peek()?.time ?? Number.POSITIVE_INFINITY;
  }

  /** Schedules `task` to run `ms` from now. A negative delay counts as 0. */
  after(ms: number, task: () => void): void {
    this.at(this.now + ms, task);
  }

  at(time: number, task: () => void): void {
    this.#lastSequence += 1;
    this.#tasks.push({ time: Math.max(time, this.now), sequence: this.#lastSequence, run: task });
  }

  /** Runs the next task. Returns false if there is none. */
  step(): boolean {
    const task = this.#tasks.pop();
    if (task === undefined) {
      return false;
    }
    this.now = task.time;
    task.run();
    return true;
  }

  /** Runs all tasks that are due up to `time`, and advances the clock to that time. */
  runUntil(time: number): void {
    while (this.nextAt <= time) {
      this.step();
    }
    this.now = Math.max(this.now, time);
  }
}

/** Wraps `task` so that it runs at most once. */
export function once(task: () => void): () => void {
  let hasRun = false;
  return () => {
    if (hasRun) {
      return;
    }
    hasRun = true;
    task();
  };
}

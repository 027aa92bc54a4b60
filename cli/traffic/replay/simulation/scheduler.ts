/**
 * A scheduler in virtual time. Tasks that are due at the same time run in the order in which they were
 * scheduled.
 */

export class VirtualScheduler {
  /** The virtual time, as Unix time in milliseconds. It may have a fraction. */
  now: number;
  /**
   * A binary heap ordered by time and sequence number. It uses parallel arrays, because it takes most of a
   * large run's memory.
   */
  readonly #times: number[] = [];
  readonly #sequences: number[] = [];
  readonly #tasks: (() => void)[] = [];
  #lastSequence = 0;

  constructor(start: number) {
    this.now = start;
  }

  get size(): number {
    return this.#times.length;
  }

  /** When the next task is due, or infinity if there is none. */
  get nextAt(): number {
    return this.#times[0] ?? Number.POSITIVE_INFINITY;
  }

  /** Schedules `task` to run `ms` from now. A negative delay counts as 0. */
  after(ms: number, task: () => void): void {
    this.at(this.now + ms, task);
  }

  at(time: number, task: () => void): void {
    let index = this.#times.length;
    const due = Math.max(time, this.now);
    this.#lastSequence += 1;
    const sequence = this.#lastSequence;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if ((this.#times[parent] as number) <= due) {
        break;
      }
      this.#move(parent, index);
      index = parent;
    }
    this.#put(index, due, sequence, task);
  }

  /** Runs the next task. Returns false if there is none. */
  step(): boolean {
    const time = this.#times[0];
    const task = this.#tasks[0];
    if (time === undefined || task === undefined) {
      return false;
    }
    this.now = time;
    this.#removeFirst();
    task();
    return true;
  }

  /** Runs all tasks that are due up to `time`, and advances the clock to that time. */
  runUntil(time: number): void {
    while (this.nextAt <= time) {
      this.step();
    }
    this.now = Math.max(this.now, time);
  }

  #removeFirst(): void {
    const time = this.#times.pop() as number;
    const sequence = this.#sequences.pop() as number;
    const task = this.#tasks.pop() as () => void;
    const size = this.#times.length;
    if (size === 0) {
      return;
    }
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      if (child >= size) {
        break;
      }
      if (child + 1 < size && this.#isBefore(child + 1, child)) {
        child += 1;
      }
      if (!this.#precedes(child, time, sequence)) {
        break;
      }
      this.#move(child, index);
      index = child;
    }
    this.#put(index, time, sequence, task);
  }

  #isBefore(a: number, b: number): boolean {
    return this.#precedes(a, this.#times[b] as number, this.#sequences[b] as number);
  }

  #precedes(index: number, time: number, sequence: number): boolean {
    const other = this.#times[index] as number;
    return other < time || (other === time && (this.#sequences[index] as number) < sequence);
  }

  #move(from: number, to: number): void {
    this.#put(
      to,
      this.#times[from] as number,
      this.#sequences[from] as number,
      this.#tasks[from] as () => void,
    );
  }

  #put(index: number, time: number, sequence: number, task: () => void): void {
    this.#times[index] = time;
    this.#sequences[index] = sequence;
    this.#tasks[index] = task;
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

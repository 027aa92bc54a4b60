/** Runs asynchronous code in virtual time, and tracks which isolate or Durable Object is running. */
import { AsyncLocalStorage } from "node:async_hooks";
import { setImmediate } from "node:timers";
import { VirtualScheduler } from "../../cli/traffic/replay/simulation/scheduler.ts";
import type { Place } from "./places.ts";

/** An isolate, one invocation of a Worker, or a Durable Object. */
export interface Actor {
  readonly place: Place;
  /** An actor that has ended runs no more tasks. */
  hasEnded?: boolean;
  /** The number of its pending timers. */
  timers?: number;
  /** Keeps a Durable Object awake until the matching `release`. */
  hold?(): void;
  release?(): void;
  /** The isolate of an invocation, or the Durable Object of an instance. */
  readonly parent?: Actor;
  /** Keeps an invocation running after its response. */
  waitUntil?(work: Promise<unknown>): void;
  onEnd?(listener: () => void): void;
}

export interface Task {
  readonly actor: Actor;
  /** False once the task has run or was cancelled. */
  isPending: boolean;
}

/** As in workerd, the code after an `await` belongs to the actor that waited, whichever actor resolved the promise. */
const running = new AsyncLocalStorage<Actor>();

/** Node runs all promise callbacks between two immediates, so this many steps can share one turn of the event loop. */
const STEPS_PER_TURN = 16;

/** Calls `step` until it returns false. All promise callbacks that are due run before each call. */
export function repeatStep(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let queued = 0;
    let isRunning = true;
    const enqueue = (): void => {
      for (; queued < STEPS_PER_TURN; queued += 1) {
        setImmediate(run);
      }
    };
    const run = (): void => {
      try {
        isRunning &&= step();
      } catch (error) {
        isRunning = false;
        reject(error);
      }
      queued -= 1;
      if (!isRunning) {
        resolve();
      } else if (queued === 0) {
        enqueue();
      }
    };
    enqueue();
  });
}

const TIMERS_MAX = 10_000;

export class Clock {
  readonly #outside: Actor;
  readonly #scheduler: VirtualScheduler;
  #hasRunTask = false;

  /** @param outside the actor of code that no task has started */
  constructor(start: number, outside: Actor) {
    this.#scheduler = new VirtualScheduler(start);
    this.#outside = outside;
  }

  get current(): Actor {
    return running.getStore() ?? this.#outside;
  }

  get isInTask(): boolean {
    return running.getStore() !== undefined;
  }

  get now(): number {
    return this.#scheduler.now;
  }

  runAs<T>(actor: Actor, run: () => T): T {
    return running.run(actor, run);
  }

  at(time: number, actor: Actor, run: () => void): Task {
    const task: Task = { actor, isPending: true };
    this.#scheduler.at(time, () => {
      if (!task.isPending || actor.hasEnded) {
        return;
      }
      task.isPending = false;
      this.#hasRunTask = true;
      running.run(actor, run);
    });
    return task;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.at(this.now + ms, this.current, resolve));
  }

  /** As on Cloudflare, the delay is truncated to whole milliseconds. */
  readonly setTimeout = (run: () => void, ms = 0): Task => {
    const actor = this.current;
    actor.timers ??= 0;
    // The limit applies to an invocation and to an object's instance.
    if (actor.parent !== undefined && actor.timers >= TIMERS_MAX) {
      throw new DOMException(
        "You have exceeded the number of active timeouts you may set.",
        "QuotaExceededError",
      );
    }
    actor.timers += 1;
    actor.hold?.();
    return this.at(this.now + (Math.trunc(ms) || 0), actor, () => {
      (actor.timers as number) -= 1;
      run();
      actor.release?.();
    });
  };

  readonly clearTimeout = (task: Task | undefined): void => {
    if (!task?.isPending) {
      return;
    }
    task.isPending = false;
    (task.actor.timers as number) -= 1;
    task.actor.release?.();
  };

  /** Runs the next task, without its promise callbacks. Returns false if none is due by `time`. */
  step(time: number): boolean {
    this.#hasRunTask = false;
    while (!this.#hasRunTask && this.#scheduler.nextAt <= time) {
      this.#scheduler.step();
    }
    return this.#hasRunTask;
  }

  async runUntil(time: number): Promise<void> {
    await repeatStep(() => this.step(time));
    this.#scheduler.runUntil(time);
  }
}

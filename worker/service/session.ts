/** One `enter` or `call` in the limiter's Worker, with its further steps. */
import { withTimeout } from "../../platform/timer.ts";
import {
  DISPOSE,
  type MethodResult,
  type MiddlewareVerdict,
  type Pending,
  type Send,
  type Steps,
  type Task,
  type TaskResult,
} from "./protocol.ts";

/**
 * How long the first reply waits for the result. Most owners reply sooner, which saves a poll. A disconnect is noticed
 * only afterwards.
 */
export const FIRST_HOLD_MS = 100;

/** Returns the function through which the application takes these steps. */
export function createSend(steps: Partial<Steps>, onDispose: () => void = () => {}): Send {
  const send = async (step: keyof Steps, ...args: unknown[]): Promise<unknown> =>
    Reflect.apply(steps[step] as Steps[typeof step], undefined, args);
  return Object.assign(send, { [DISPOSE]: onDispose }) as Send;
}

export class Session<Result extends MiddlewareVerdict | MethodResult> {
  #controller: AbortController | undefined;
  #work: Promise<Result> | undefined;
  readonly #unsentTasks: [id: number, task: Task][] = [];
  /** By the task's id. */
  readonly #resolvers: ((result: TaskResult) => void)[] = [];
  #endWait: ((result: undefined) => void) | undefined;

  /** Aborted when the application's client disconnects, or the application stops waiting. Most requests never need it. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  abort(): void {
    this.#controller ??= new AbortController();
    this.#controller.abort();
  }

  /** Has the application run a task, which it gets with the next reply. */
  runTask(task: Task): Promise<TaskResult> {
    return new Promise((resolve) => {
      this.#unsentTasks.push([this.#resolvers.push(resolve) - 1, task]);
      this.#endWait?.(undefined);
    });
  }

  /** Returns the result of the work, unless that takes longer than `holdMs` or needs the application. */
  start(work: Promise<Result>, holdMs: number): Promise<Result | Pending> {
    this.#work = work;
    return this.#wait(holdMs);
  }

  async #wait(holdMs: number): Promise<Result | Pending> {
    const progress = new Promise<Result | undefined>((resolve, reject) => {
      this.#endWait = resolve;
      this.#work?.then(resolve, reject);
      if (this.#unsentTasks.length > 0) {
        resolve(undefined);
      }
    });
    const result = await withTimeout(progress, holdMs);
    return result ?? { kind: "pending", tasks: this.#unsentTasks.splice(0) };
  }

  /**
   * Returns the function for the further steps.
   * @param onDispose settles what is left if the application has died. The runtime does not always call it.
   */
  createNext(own: Partial<Steps> = {}, onDispose?: () => void): Send {
    const steps: Partial<Steps> = {
      abort: () => this.abort(),
      ...own,
      resolve: (id, result) => this.#resolvers[id]?.(result),
      poll: async (holdMs, waitForEnd) => {
        let isHeld = true;
        // The call fails if the runtime cancels the application, which it does without notice.
        const onEnd = (): void => (isHeld ? this.abort() : undefined);
        waitForEnd?.().then(onEnd, onEnd);
        try {
          return await this.#wait(holdMs);
        } finally {
          isHeld = false;
        }
      },
    };
    return createSend(steps, () => {
      this.abort();
      onDispose?.();
    });
  }
}

/** One `enter` or `call` in the limiter's Worker, with its further steps. */
import { withTimeout } from "../../platform/timer.ts";
import { DISPOSE, type Reply, type Send, type Steps } from "./protocol.ts";

/**
 * How long the first reply waits for the result. Most owners reply sooner, which saves a poll. A disconnect is noticed
 * only afterwards.
 */
export const FIRST_HOLD_MS = 100;

export class Session {
  #controller: AbortController | undefined;
  #work: Promise<Reply> | undefined;

  /** Aborted when the application's client disconnects, or the application stops waiting. Most requests never need it. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  abort(): void {
    this.#controller ??= new AbortController();
    this.#controller.abort();
  }

  /** Returns the result of the work, unless that takes longer than `holdMs`. */
  async start(work: Promise<Reply>, holdMs: number): Promise<Reply> {
    this.#work = work;
    return this.#wait(holdMs);
  }

  async #wait(holdMs: number): Promise<Reply> {
    return (await withTimeout(this.#work as Promise<Reply>, holdMs)) ?? { isPending: true };
  }

  /**
   * Returns the function for the further steps.
   * @param onDispose settles what is left if the application has died. The runtime does not always call it.
   */
  createNext(own: Partial<Steps> = {}, onDispose?: () => void): Send {
    const steps: Partial<Steps> = {
      ...own,
      poll: async (holdMs, waitForEnd) => {
        let isHeld = true;
        // The call fails if the runtime cancels the application, which it does without notice.
        const onEnd = (): void => (isHeld ? this.abort() : undefined);
        waitForEnd().then(onEnd, onEnd);
        try {
          return await this.#wait(holdMs);
        } finally {
          isHeld = false;
        }
      },
    };
    const next = async (step: keyof Steps, ...args: unknown[]): Promise<Reply> =>
      Reflect.apply(steps[step] as Steps[typeof step], undefined, args);
    return Object.assign(next, {
      [DISPOSE]: () => {
        this.abort();
        onDispose?.();
      },
    }) as Send;
  }
}

/** An invocation of the limiter's Worker that stays open for further calls of the same request. */
import { startTimer, stopTimer } from "../../platform/timer.ts";
import { dispose, type Send } from "./protocol.ts";
import { awaitReply, isProxied } from "./replies.ts";

/** An invocation has its own limit of 1,000 calls to Durable Objects, and a call can need several. */
const CALLS_PER_INVOCATION = 250;

export type Work<Result> = (send: Send) => Promise<Result>;

export class SharedInvocation {
  /** True if it was closed because no call came in time. */
  hasExpired = false;
  #callsLeft = CALLS_PER_INVOCATION;
  #running = 0;
  #idleTimer: ReturnType<typeof startTimer> | undefined;
  #next: Send | undefined;
  readonly #opened: Promise<void>;
  readonly #idleMs: number;

  /** @param idleMs how long it stays open without calls */
  constructor(opening: Promise<Send>, idleMs: number) {
    this.#idleMs = idleMs;
    this.#opened = opening.then((next) => {
      this.#next = next;
    });
  }

  get isAvailable(): boolean {
    return this.#callsLeft > 0 && !this.isForeign;
  }

  /** Code can use one `Request` object in several requests. The runtime refuses to copy another request's stub. */
  get isForeign(): boolean {
    try {
      if (this.#next && !isProxied(this.#next)) {
        dispose(Object(this.#next).dup?.());
      }
      return false;
    } catch {
      return true;
    }
  }

  /** @param direct calls the binding, if the invocation turns out to belong to another request */
  async run<Result>(work: Work<Result>, direct: Send): Promise<Result> {
    this.#callsLeft -= 1;
    this.#running += 1;
    if (this.#idleTimer !== undefined) {
      stopTimer(this.#idleTimer);
    }
    try {
      // The timeout of the first call may have ended together with another request.
      if (this.#next === undefined) {
        await awaitReply(() => this.#opened);
      }
      return await work(this.isForeign ? direct : (this.#next as Send));
    } catch (error) {
      this.#callsLeft = 0;
      throw error;
    } finally {
      this.#running -= 1;
      if (this.#running === 0 && !this.isForeign) {
        this.#awaitNextCall();
      }
    }
  }

  /** If the request ends first, the runtime disposes of the stub. */
  #awaitNextCall(): void {
    if (this.#callsLeft === 0) {
      this.#close();
    } else {
      this.#idleTimer = startTimer(() => this.#expire(), this.#idleMs);
    }
  }

  #expire(): void {
    this.hasExpired = true;
    this.#close();
  }

  #close(): void {
    this.#callsLeft = 0;
    dispose(this.#next);
    this.#next = undefined;
  }
}

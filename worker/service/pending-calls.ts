/**
 * Bounds the size of a request's unfinished calls. Each call carries the request's URL and headers, and a client chooses
 * both their size and the number of items in its batch. Without a bound, the calls would time out, and `onFailure` would
 * allow them.
 */
import { BatchTooLargeError } from "./failures.ts";

/** In characters. This suffices for 1,000 parallel calls with a URL and headers of 6 KB. */
const LENGTH_MAX = 6_000_000;

export class PendingCalls {
  #length = 0;

  /** Throws if the request may not start another call now. */
  checkCapacity(): void {
    if (this.#length >= LENGTH_MAX) {
      throw new BatchTooLargeError(`expected at most ${LENGTH_MAX} characters in the calls of one request`);
    }
  }

  /** Counts a call until it has ended. */
  async track<Result>(length: number, call: () => Promise<Result>): Promise<Result> {
    this.#length += length;
    try {
      return await call();
    } finally {
      this.#length -= length;
    }
  }
}

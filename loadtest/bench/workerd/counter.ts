/** The usual do-it-yourself limiter: one Durable Object for each client, which every request calls. */
import { DurableObject } from "cloudflare:workers";

export interface Quota {
  readonly LIMIT: number;
  readonly WINDOW_S: number;
}

/** A window's index since the Unix epoch, and its count. */
interface Row {
  readonly window: number;
  readonly count: number;
}

export class Counter extends DurableObject<Quota> {
  #row: Row | undefined;

  /** Counts a request in a fixed window, and returns whether it is allowed. */
  hit(): boolean {
    const window = Math.floor(Date.now() / (1_000 * this.env.WINDOW_S));
    const last = this.#row ?? this.ctx.storage.kv.get<Row>("row");
    const count = last?.window === window ? last.count : 0;
    if (count >= this.env.LIMIT) {
      return false;
    }
    this.#row = { window, count: count + 1 };
    // The platform holds back the reply until the write is confirmed, as it does for Onecount.
    this.ctx.storage.kv.put("row", this.#row);
    return true;
  }
}

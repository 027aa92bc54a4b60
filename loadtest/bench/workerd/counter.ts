/** What many people write today: one Durable Object for each client, which every request calls. */
import { DurableObject } from "cloudflare:workers";

export interface Quota {
  readonly LIMIT: number;
  readonly WINDOW_S: number;
}

/** A window's count, and its number since 1970. */
interface Row {
  readonly window: number;
  readonly count: number;
}

export class Counter extends DurableObject<Quota> {
  #row: Row | undefined;

  /** Counts a request in a fixed window; true when it is admitted. */
  hit(): boolean {
    const window = Math.floor(Date.now() / (1_000 * this.env.WINDOW_S));
    const last = this.#row ?? this.ctx.storage.kv.get<Row>("row");
    const count = last?.window === window ? last.count : 0;
    if (count >= this.env.LIMIT) return false;
    this.#row = { window, count: count + 1 };
    // Not awaited: the platform holds the answer back until the write is confirmed, as it does for ours.
    this.ctx.storage.kv.put("row", this.#row);
    return true;
  }
}

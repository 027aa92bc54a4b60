/** A Durable Object's key-value storage, in memory. */
import type { Kv } from "../../coordinator/kv.ts";

export class MemoryRows implements Kv {
  readonly #rows = new Map<string, unknown>();

  get(name: string): unknown {
    return this.#rows.get(name);
  }

  put(name: string, value: unknown): void {
    this.#rows.set(name, value);
  }

  delete(name: string): boolean {
    return this.#rows.delete(name);
  }

  list<T>({
    prefix,
    startAfter = "",
    limit,
  }: Parameters<Kv["list"]>[0]): Iterable<readonly [name: string, value: T]> {
    return Array.from(this.#rows as Map<string, T>)
      .filter(([name]) => name.startsWith(prefix) && name > startAfter)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .slice(0, limit);
  }
}

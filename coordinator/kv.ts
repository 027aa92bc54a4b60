/** The part of an object's key-value storage that the stores use, so that tests can replace it. */
export interface Kv {
  get(name: string): unknown;
  put(name: string, value: unknown): void;
  delete(name: string): boolean;
  list<T>(options: {
    readonly prefix: string;
    readonly startAfter?: string;
    readonly limit?: number;
  }): Iterable<readonly [name: string, value: T]>;
}

/** The row in which a hub or a collector stores its own name. */
export const NAME_ROW = "name";

/** True if the object has any row besides its name. */
export const hasDataRows = ({ kv }: { readonly kv: Kv }): boolean =>
  [...kv.list({ prefix: "", limit: 2 })].some(([name]) => name !== NAME_ROW);

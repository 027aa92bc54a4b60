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

/** Chains values that may be promises. A request whose callbacks are all synchronous is then decided without waiting. */

/**
 * Converts a thenable to a promise. RPC calls and database queries can be awaited, but are not instances of
 * `Promise`.
 */
export const normalizeThenable = <T>(value: T): T =>
  typeof (value as Partial<Promise<T>> | undefined)?.then === "function"
    ? (Promise.resolve(value) as T)
    : value;

/** Passes a value to `next`, synchronously unless the value is a promise. */
export const andThen = <T, U>(value: T | Promise<T>, next: (value: T) => U | Promise<U>): U | Promise<U> =>
  value instanceof Promise ? value.then(next) : next(value);

/** Like `Promise.all`, but synchronous unless a value is a promise. */
export const settleAll = <const T extends readonly unknown[]>(values: T): Settled<T> | Promise<Settled<T>> =>
  values.some((value) => value instanceof Promise) ? Promise.all(values) : (values as Settled<T>);

type Settled<T> = { -readonly [Index in keyof T]: Awaited<T[Index]> };

/**
 * Throws if an invariant is broken. A broken invariant is always a bug: client input must never lead here.
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) {
    throw new Error(`broken invariant: ${message}`);
  }
}

/** The default case of an exhaustive switch. A missing case does not compile. */
export function unreachable(value: never): never {
  throw new Error(`broken invariant: unexpected ${JSON.stringify(value)}`);
}

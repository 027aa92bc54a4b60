/** A script is invalid, or uses a feature that the built-in runner lacks. The message is shown to the user. */
export class RunnerError extends Error {}

/** Wraps `known`, so that reading any other property throws. Returning undefined could produce wrong results. */
export function restrictTo<T extends object>(name: string, known: T): T {
  return new Proxy(known, {
    get(target, key, receiver) {
      if (typeof key === "string" && !(key in target)) {
        throw new RunnerError(`the built-in runner has no ${name}.${key}: run this script with k6`);
      }
      return Reflect.get(target, key, receiver);
    },
  });
}

/** Throws a `RunnerError` if `given` has a property that is not in `known`. */
export function rejectUnknownFields(what: string, given: object, known: readonly string[]): void {
  const other = Object.keys(given).find((name) => !known.includes(name));
  if (other !== undefined) {
    throw new RunnerError(`the built-in runner has no ${what} ${other}: run this script with k6`);
  }
}

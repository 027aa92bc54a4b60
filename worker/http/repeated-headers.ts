/**
 * The runtime copies a `Headers` object into a response in a third of the time that it takes to convert a plain object.
 * A rejected client that keeps sending requests gets the same headers for a second, so they are converted only once.
 */

export type HeaderValues = Record<string, string>;

let lastValues: HeaderValues = {};
let lastHeaders: Headers | undefined;

function isRepeated(values: HeaderValues): boolean {
  const names = Object.keys(values);
  return (
    names.length === Object.keys(lastValues).length &&
    names.every((name) => values[name] === lastValues[name])
  );
}

/** Returns the headers for the constructor of `Response`. Neither the argument nor the result may be changed afterwards. */
export function reuseHeaders(values: HeaderValues): HeaderValues | Headers {
  if (isRepeated(values)) {
    lastHeaders ??= new Headers(values);
  } else {
    [lastValues, lastHeaders] = [values, undefined];
  }
  return lastHeaders ?? values;
}

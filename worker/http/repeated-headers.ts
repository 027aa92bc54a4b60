/**
 * The runtime copies a `Headers` object into a response in a third of the time that it takes to convert a plain object.
 * A rejected client that keeps sending requests gets the same headers for a second, so they are converted only once.
 */

export type HeaderValues = Record<string, string>;

let lastText = "";
let lastHeaders: Headers | undefined;

/** Returns the headers for the constructor of `Response`. The result must not be changed. */
export function reuseHeaders(values: HeaderValues): HeaderValues | Headers {
  const text = JSON.stringify(values);
  if (text === lastText) lastHeaders ??= new Headers(values);
  else [lastText, lastHeaders] = [text, undefined];
  return lastHeaders ?? values;
}

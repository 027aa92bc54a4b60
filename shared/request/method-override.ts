/** Reads the headers and the parameter with which frameworks let a POST request stand for another method. */
import type { RequestAttributes } from "./attributes.ts";
import { hasUnknownHeader, isPreflight } from "./preflight.ts";

const HEADERS = ["x-http-method-override", "x-http-method", "x-method-override"];
const PARAMETER = "_method";
const NONE: readonly string[] = [];

/**
 * Lists the methods that the application may use in place of the request's own. It may also ignore them, so they
 * can only add rules. GET has none. Otherwise an image on any page could spend a visitor's quota for POST.
 * A preflight has none either, although it repeats the URL of the actual request, unless it may have a credential.
 */
export function listMethodOverrides(attributes: RequestAttributes): readonly string[] {
  if (attributes.method === "GET" || (isPreflight(attributes) && !hasUnknownHeader(attributes))) {
    return NONE;
  }
  attributes.valueCache ??= new Map();
  let overrides = attributes.valueCache.get(PARAMETER);
  if (overrides === undefined) {
    const values = [...HEADERS.map((name) => attributes.header(name)), ...attributes.query(PARAMETER)];
    // The runtime's `fetch` forwards a WebSocket upgrade as GET, whatever its method is.
    if (/websocket/i.test(attributes.header("upgrade") ?? "")) {
      values.push("GET");
    }
    overrides = [
      ...new Set(
        values
          .join()
          .toUpperCase()
          .match(/[^\s,]+/g),
      ),
    ];
    attributes.valueCache.set(PARAMETER, overrides);
  }
  return overrides;
}

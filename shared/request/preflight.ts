import type { RequestAttributes } from "./attributes.ts";

/**
 * True for a CORS preflight request. A preflight lacks the headers and cookies of the actual request.
 * Preflights have separate counters, because each cross-origin request would otherwise count twice.
 */
export const isPreflight = (attributes: RequestAttributes): boolean =>
  attributes.method === "OPTIONS" && attributes.header("access-control-request-method") !== undefined;

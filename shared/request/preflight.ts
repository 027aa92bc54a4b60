import type { RequestAttributes } from "./attributes.ts";

/**
 * True for a CORS preflight request. A preflight lacks the headers and cookies of the actual request.
 * Preflights have separate counters, because each cross-origin request would otherwise count twice.
 */
export const isPreflight = (attributes: RequestAttributes): boolean =>
  attributes.method === "OPTIONS" && attributes.header("access-control-request-method") !== undefined;

/** True for a preflight as browsers send it. An imitation with credentials or a body could make a handler do real work. */
export const isBarePreflight = (attributes: RequestAttributes): boolean =>
  isPreflight(attributes) &&
  !Number(attributes.header("content-length")) &&
  !["authorization", "cookie", "transfer-encoding"].some((name) => attributes.header(name));

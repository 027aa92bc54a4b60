import { REMOTE_RESULT } from "../http/middleware/gate.ts";
import type { LimitResult } from "../operations/result-types.ts";

/**
 * Returns the result of the middlewares that a request has passed, or `undefined` if no rule applied to it. Pass Hono's
 * `c`, or the request that your handler received.
 */
export const getLimitResult = (requestOrContext: object): LimitResult | undefined =>
  Object(requestOrContext)[REMOTE_RESULT]?.result;

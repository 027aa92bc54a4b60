/** The `finally` stage of itty-router, which gives responses to the middlewares of routes. */

import type { IRequest, ResponseHandler } from "itty-router";
import { FinishStageCheck } from "./finish-check.ts";

/** A request lists the route middlewares that wait for its response under this symbol. */
export const UNFINISHED: unique symbol = Symbol.for("onecount.unfinished");
export type WithUnfinished = { [UNFINISHED]?: ResponseHandler[] };

export const finishStageCheck: FinishStageCheck = new FinishStageCheck();

/**
 * The `finally` stage for routes that use `rateLimit(limiter, …)`. It adds the quota headers, and charges the
 * rules that depend on the response. A router that spreads `rateLimit(limiter)` into its options already has
 * it.
 *
 * @example
 * const router = AutoRouter({ finally: [finishRateLimit] });
 */
export const finishRateLimit: ResponseHandler = async (response: unknown, request: IRequest) => {
  finishStageCheck.onStageSeen();
  let result = response;
  for (const finalize of (request as WithUnfinished)[UNFINISHED]?.splice(0) ?? []) {
    result = (await finalize(result, request)) ?? result;
  }
  return result;
};

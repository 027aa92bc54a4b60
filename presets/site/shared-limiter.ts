/** The place where a Worker's main module leaves its limiter for the routes. Separate bundles share only the global object. */
import type { LimiterOptions } from "../../worker/library/types.ts";

/** Returns the site's limiter, given the options with which another bundle would have created it. */
export type GetSiteLimiter = (options: LimiterOptions) => object;

export const GET_SITE_LIMITER: unique symbol = Symbol.for("onecount.site");

export const allBundles = globalThis as { [GET_SITE_LIMITER]?: GetSiteLimiter };

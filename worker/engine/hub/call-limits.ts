/** How many calls to Durable Objects a request makes for other clients. `onecount check` reads these numbers too. */

/** A request takes no more work for other clients after this many calls. It is half of the Free plan's limit. */
export const BACKGROUND_CALLS_MAX = 500;

/** The lowest limit on a request's calls that is safe. The second half is for retries, reports and the handler. */
export const SUBREQUESTS_MIN: number = 2 * BACKGROUND_CALLS_MAX;

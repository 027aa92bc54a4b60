/**
 * The amount that a request reserves if its cost is in a JSON response, and neither `cost.hold` nor code sets an amount.
 * The owner sizes it, because only the owner knows the client's limit and usage. An isolate uses its own estimate for
 * what it decides alone.
 */

/** A client can run at least this many requests at once, while it has quota for them. */
const PARALLEL_REQUESTS_MIN = 10;

/**
 * Returns the largest possible cost, as far as the client can cover it. It is at least 1.
 * @param limit the client's limit, without top-ups and credits
 * @param remaining the client's unspent quota and credits. It includes what other requests have reserved, so that the last
 *   units go to one request at a time. Otherwise each unit that is released could start a request that costs `max`.
 */
export function getDefaultHold(max: number, limit: number, remaining: number): number {
  const share = limit > 0 ? limit / PARALLEL_REQUESTS_MIN : max;
  return Math.max(1, Math.floor(Math.min(max, share, remaining)));
}

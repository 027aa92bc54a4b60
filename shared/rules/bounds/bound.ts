/**
 * The maximum cost that a rule allows, including the overshoot. docs/contributing/protocol.md has the proof, and the
 * simulator checks the bound.
 */

/**
 * The fields that determine the local allowance: the cost that one isolate may allow in a window before the
 * owner has counted it. The allowance is `threshold − 1 + grace`.
 */
export interface LocalAllowanceSettings {
  readonly threshold: number;
  /** Defaults to 0. */
  readonly grace?: number;
}

export const getLocalAllowance = ({ threshold, grace = 0 }: LocalAllowanceSettings): number =>
  threshold - 1 + grace;

/** True if isolates have no local allowance under a rule or its policy. */
export const isExactPolicy = ({
  threshold,
  grace = 0,
}: { readonly [Field in keyof LocalAllowanceSettings]?: number | undefined }): boolean =>
  threshold === 1 && grace === 0;

/**
 * Returns the maximum cost that `sources` isolates allow together in any interval of one window's length (for
 * fixed windows, in each window): `limit + (sources − 1) × (threshold − 1 + grace)`.
 *
 * The bound holds even if all announcements are lost and owners restart. An isolate that evicted the client's
 * entry in that time counts twice. Requests allowed by `on_failure` come on top of the bound.
 */
export const getWindowBound = (rule: LocalAllowanceSettings & { limit: number; sources: number }): number =>
  rule.sources < 1 ? 0 : rule.limit + (rule.sources - 1) * getLocalAllowance(rule);

/**
 * Returns the maximum cost that `sources` isolates allow together under a token bucket, in an interval of
 * `windows` window lengths (which may be a fraction): `burst + limit × windows + sources × (threshold − 1 +
 * grace) × n`.
 *
 * The owner grants at most `burst` at the start, and `limit × windows` during the interval. Cost from the
 * local allowance only drains the bucket afterwards, so it is added to the bound. Each isolate may spend
 * `threshold − 1 + grace` in each of its windows, and an interval touches up to `n = ⌈windows⌉ + 1` windows.
 * Debt below −limit is forgiven, but it came from the local allowance, so the bound includes it.
 *
 * The interval is measured at the owner. At the isolate that uses a lease, it is longer by the latency of the
 * reply. Evictions and `on_failure` add the same amount as in `getWindowBound`.
 */
export function getBucketBound(
  rule: LocalAllowanceSettings & { limit: number; burst: number; sources: number; windows: number },
): number {
  if (rule.sources < 1) {
    return 0;
  }
  const spentLocally = rule.sources * getLocalAllowance(rule) * (Math.ceil(rule.windows) + 1);
  return rule.burst + rule.limit * rule.windows + spentLocally;
}

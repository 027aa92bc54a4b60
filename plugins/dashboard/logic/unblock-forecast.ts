/**
 * Predicts how long a limited client will be allowed after an operator unblocks it, if its demand does not
 * change.
 */
import { findAlgorithm } from "../../../shared/algorithms/table.ts";

/**
 * The suggested limit is the demand times this factor, so that a few extra requests do not get the client
 * rejected again.
 */
const HEADROOM = 1.1;

export interface UnblockForecast {
  /** The demand in one window, as cost. */
  readonly demand: number;
  /**
   * Roughly how long the client is allowed after its counter is reset, or `null` if it never reaches the
   * limit.
   */
  readonly allowedForMs: number | null;
  /** A limit that covers the demand. */
  readonly sufficientLimit: number;
}

/**
 * @param limit the client's own limit, which an operator may have raised
 * @param deniedPerSecond the recently rejected cost per second
 * @param isBanned true during a manual or automatic ban, when all demand is rejected
 */
export function forecastUnblock(
  {
    limit,
    windowMs,
    algorithm,
  }: { readonly limit: number; readonly windowMs: number; readonly algorithm: string },
  deniedPerSecond: number,
  isBanned = false,
): UnblockForecast {
  const denied = (deniedPerSecond * windowMs) / 1_000;
  const demand = Math.round(denied + (isBanned ? 0 : limit));
  const exceedsLimit = demand > limit;
  // A bucket refills while the client empties it.
  const drainPerWindow = findAlgorithm(algorithm)?.refillsEvenly ? demand - limit : demand;
  return {
    demand,
    allowedForMs: exceedsLimit ? Math.round((windowMs * limit) / drainPerWindow) : null,
    sufficientLimit: exceedsLimit ? roundUp(demand * HEADROOM) : limit,
  };
}

/** Rounds up to two significant digits: 200 is easier to remember than 198. */
function roundUp(number: number): number {
  const unit = 10 ** Math.max(0, Math.floor(Math.log10(number)) - 1);
  return Math.ceil(number / unit - 1e-9) * unit;
}

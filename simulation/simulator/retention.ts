/** How long owners may keep the state of an idle client, in the simulator and in the model checker. */
import { SWEEP_INTERVAL } from "../../shared/owner/accounts.ts";
import { CLAIM_MAX } from "../../shared/rules/bounds/lease-limits.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { CLOCK_SKEW_MAX } from "../../shared/time.ts";

/**
 * Returns the time after which owners must have deleted all state. A bucket in debt refills for two windows, stays
 * claimed for another, and is then idle for one. Owners sweep their rows every SWEEP_INTERVAL.
 */
export function getIdleMs(rules: readonly Rule[]): number {
  const longest = Math.max(...rules.map(({ window, blockFor = 0 }) => 5 * window + blockFor));
  return longest + 2 * SWEEP_INTERVAL;
}

/** Returns how long after a report its row may remain. The client is claimed, then retained for two windows. */
export const getRetentionMs = (rules: readonly Rule[]): number =>
  Math.max(...rules.map(({ window }) => Math.max(CLAIM_MAX, 2 * window) + 2 * window)) +
  2 * CLOCK_SKEW_MAX +
  SWEEP_INTERVAL;

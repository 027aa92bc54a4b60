/** Estimates for how much of the time a client is claimed, if its requests arrive at random at a constant average rate. */
import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import { getClaimFraction } from "../../shared/owner/claims/claim.ts";
import {
  BRIEF_SAMPLE_MAX,
  getSpreadPlan,
  SAMPLES_TO_CLAIM,
  STORED_FRACTION,
} from "../../shared/rules/bounds/spread-plan.ts";
import { type CallModelRule, estimatePeakUsage } from "./calls.ts";
import { getPoissonTail } from "./poisson.ts";

/** A claim and a stored sample both last this many windows. */
const WINDOWS = 2;

/** @param requests the client's requests in one window, summed over all `isolates` */
export function estimateClaimedShare(rule: CallModelRule, requests: number, isolates: number): number {
  const { limit, burst = limit, cost, threshold, grace, lease, algorithm } = rule;
  if (threshold === 1 && grace === 0) {
    return 0;
  }
  if (lease === 0) {
    return 1;
  }
  const claimAt = getClaimFraction(rule) * Math.min(limit, burst);
  const byUsage = ALGORITHMS[algorithm].refillsEvenly
    ? Number(estimatePeakUsage(rule, requests) >= claimAt)
    : getPoissonTail(requests, Math.ceil(claimAt / cost));
  return 1 - (1 - byUsage) ** WINDOWS / (1 + WINDOWS * estimateDetections(rule, requests, isolates));
}

/** Estimates how often per window samples find an unclaimed client at three isolates. */
function estimateDetections(rule: CallModelRule, requests: number, isolates: number): number {
  const { cost, threshold, window } = rule;
  const unreported = requests * (1 - getPoissonTail(requests / isolates, Math.floor((threshold - 1) / cost)));
  const samples = unreported * Math.min(1, cost * (getSpreadPlan(rule)?.probability ?? 0));
  const keptWindows =
    STORED_FRACTION * WINDOWS + (1 - STORED_FRACTION) * Math.min(1, BRIEF_SAMPLE_MAX / window);
  const distinctShare = ((isolates - 1) * (isolates - 2)) / isolates ** 2;
  return (
    (samples / SAMPLES_TO_CLAIM) * distinctShare * getPoissonTail(samples * keptWindows, SAMPLES_TO_CLAIM - 1)
  );
}

/**
 * Collects samples of requests for spread detection and accuracy audits. Sampling does not affect the
 * decision. The runtime layer drains the buffers after each decision.
 */
import type { EpochMs } from "../time.ts";
import type { RulePart } from "./part.ts";
import type { SampledRequest, Sampler } from "./sampler.ts";

/**
 * One rule's outcome for a request of an audited client, which is a sampled client that is also counted
 * exactly.
 */
export interface AuditSample {
  readonly ruleIndex: number;
  /** The key's tag. */
  readonly hi: number;
  readonly lo: number;
  /** When it was decided, by the owner or else by the isolate. */
  readonly at: EpochMs;
  readonly cost: number;
  /**
   * `unowned` means allowed by `on_failure`. The outcome can be `denied` even under a rule that does not
   * reject requests.
   */
  readonly outcome: "admitted" | "denied" | "unowned";
  /**
   * True if the client's limit differs from the rule's, the client may be banned manually, or a rule change
   * is in force.
   */
  readonly isOverridden: boolean;
}

export class SampleBuffer {
  readonly spreadSamples: SampledRequest[] = [];
  readonly auditSamples: AuditSample[] = [];
  readonly #sampler: Sampler;

  constructor(sampler: Sampler) {
    this.#sampler = sampler;
  }

  /** Samples a request that a rule allowed without reporting it to the owner. */
  sampleUnreported({ index, hi, lo, cost, settled }: RulePart): void {
    // Reporting clients to hubs is useless while their owners are unreachable.
    if (settled?.how === "degraded") return;
    const sampledCost = this.#sampler.sample(index, cost);
    if (sampledCost > 0) this.spreadSamples.push({ ruleIndex: index, hi, lo, sampledCost });
  }

  /**
   * Records the decision on a request of an audited client. A cost that could never fit is skipped, because
   * it reveals nothing about the counter.
   */
  recordAudit(
    { index, limits, hi, lo, cost, settled, client }: RulePart,
    isDenied: boolean,
    now: EpochMs,
  ): void {
    const { rule, capacity, change, codeLimit } = limits;
    if (cost > capacity) return;
    const admitted = settled?.how === "degraded" ? "unowned" : "admitted";
    // The exact count models a rule's automatic bans, but not escalating bans.
    const isModelled = rule.blockFor !== undefined && rule.blockAgain === undefined;
    const isBanned = !isModelled && client !== undefined && client.lease.blocks.isBanned(now);
    const hasOwnLimit =
      codeLimit !== undefined ||
      rule.sharesId === true ||
      client?.lease.blocks.getOverride(now) !== undefined ||
      Boolean(client?.lease.blocks.getTopUp(now));
    this.auditSamples.push({
      ruleIndex: index,
      hi,
      lo,
      at: settled?.chargedAt ?? now,
      cost,
      outcome: isDenied ? "denied" : admitted,
      isOverridden: isBanned || change !== undefined || hasOwnLimit,
    });
  }
}

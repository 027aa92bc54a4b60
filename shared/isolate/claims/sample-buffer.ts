/**
 * Collects samples for spread detection, and events for the accuracy audit. Neither affects the
 * decision. The runtime layer drains the buffers after each decision.
 */
import { buildSampleRequest, type SpreadSample } from "../../protocol/spread-sample.ts";
import { getOwnerName } from "../../rules/ids/owner-name.ts";
import type { KeyAndCost } from "../../rules/keys/request-key.ts";
import { buildLimitFields } from "../../rules/policy.ts";
import { getWindowAlignment } from "../../rules/window-alignment.ts";
import type { EpochMs } from "../../time.ts";
import type { ClientStore, GetLabel } from "../clients/clients.ts";
import type { RulePart } from "../part.ts";

/**
 * One rule's outcome for a request of an audited client, which is a client that is also counted
 * exactly.
 */
export interface AuditEvent {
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

/** Returns the event for one rule's decision, or `undefined` if it is not audited. Called for every request. */
export type GetAuditEvent = (part: RulePart, isDenied: boolean, now: EpochMs) => AuditEvent | undefined;

export class SampleBuffer {
  readonly spreadSamples: SpreadSample[] = [];
  readonly auditEvents: AuditEvent[] = [];
  readonly #clients: ClientStore;
  readonly #getLabel: GetLabel | undefined;

  constructor(clients: ClientStore, getLabel: GetLabel | undefined) {
    this.#clients = clients;
    this.#getLabel = getLabel;
  }

  /**
   * Samples a request that a rule allowed without reporting it to the owner. Call it after counting the cost.
   * @param keys `undefined` once the request has its response. The part then has a record.
   */
  sampleUnreported(part: RulePart, keys: KeyAndCost | undefined, now: EpochMs): void {
    const { index, limits, lo, cost, settled, client } = part;
    const clients = this.#clients;
    // An unreachable owner would not receive the sample.
    const sample = settled?.how === "degraded" ? undefined : clients.sampler.sample(cost, limits.sampleRate);
    if (sample === undefined) {
      return;
    }
    const key = keys ? clients.hashers[index]?.hash(keys.getKey(index)) : client?.key;
    if (key === undefined) {
      return;
    }
    const owner = getOwnerName(limits.rule, key);
    const isRepeat = (client?.lease.usage.recent.used(now) ?? part.used) > cost;
    if (!clients.sampler.trySend(owner, index, keys && clients.hashNetwork(keys), isRepeat, now)) {
      return;
    }
    const label = keys ? this.#getLabel?.(keys, index) : client?.label;
    const request = buildSampleRequest(clients.isolate, {
      ...buildLimitFields(limits.rule, getWindowAlignment(limits.rule, lo, now), limits.requestLimit),
      key,
      label,
      pop: clients.pop,
      sample,
      cutoff: clients.knownClaims.cutoffs.get(limits.rule.ruleId, now),
    });
    this.spreadSamples.push({ owner, request });
  }
}

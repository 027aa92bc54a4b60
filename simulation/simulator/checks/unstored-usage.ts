/**
 * The one case in which an owner replies without a row: while a rule sheds load, for usage that the local allowance would
 * have covered. It excludes fail-closed rules, and the windows in which an owner stores every sample.
 */
import type { LeaseReply, LeaseRequest } from "../../../shared/protocol/messages.ts";
import { storesLoneSamples } from "../../../shared/rules/bounds/spread-plan.ts";
import type { Isolate } from "../isolate.ts";

export class UnstoredUsage {
  /** The lease requests that were sent while their rule shed load. */
  readonly #duringShedding = new Set<string>();

  onLeaseRequestSent(isolate: Isolate, { source, seq, rule }: LeaseRequest): void {
    const { knownClaims, rules } = isolate.clients;
    const failsClosed = rules.some(
      ({ ruleId, onFailure }) => ruleId === rule.version && onFailure === "closed",
    );
    if (knownClaims.isShedding(rule.version, isolate.now()) && !failsClosed) {
      this.#duringShedding.add(`${source} ${seq}`);
    }
  }

  needsNoRow({ source, seq, rule, spent, recent }: LeaseRequest, reply: LeaseReply): boolean {
    if (reply.kind !== "granted" || reply.epoch > 0 || !this.#duringShedding.has(`${source} ${seq}`)) {
      return false;
    }

    const { limit, threshold = 1, grid } = rule;
    const usage = recent.reduce((sum, { cost }) => sum + cost, reply.credit - spent);
    return usage < threshold && !storesLoneSamples(limit, threshold, grid.lengthMs);
  }
}

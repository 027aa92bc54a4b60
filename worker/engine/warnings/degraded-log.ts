/** Logs when a rule's owners become unreachable, and when they are back. */
import type { ClientStore } from "../../../shared/isolate/clients/clients.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import { DegradedTracker } from "../../../shared/isolate/outages/degraded-tracker.ts";
import type { KeyHash } from "../../../shared/protocol/policy.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { EpochMs } from "../../../shared/time.ts";
import { writeLog } from "../log.ts";

/** The maximum length of a platform error in the log, which is billed by volume. */
const ERROR_LENGTH_MAX = 200;

export class DegradedLog {
  readonly #clients: ClientStore;
  readonly #degraded = new DegradedTracker();

  constructor(clients: ClientStore) {
    this.#clients = clients;
  }

  recordDecision({ rule, how: source, cause }: Decision, request: CountedRequest, now: EpochMs): void {
    if (source === "degraded" || this.#degraded.isActive) {
      this.#logDegradedChanges(this.#clients.rules.indexOf(rule), source, request, now, cause);
    }
  }

  /** Lists the rules whose owners are unreachable: each rule's index, and since when. */
  listUnreachable(now: EpochMs): ReturnType<DegradedTracker["listUnreachable"]> {
    return this.#degraded.listUnreachable(now);
  }

  #logDegradedChanges(
    index: number,
    source: Decision["how"],
    request: CountedRequest,
    now: EpochMs,
    cause: Decision["cause"],
  ): void {
    for (const change of this.#degraded.recordDecision(index, source, now, cause)) {
      const { kind, ruleIndex } = change;
      writeLog("warn", () => ({
        event: `degraded-${kind}`,
        rule: this.#clients.rules[ruleIndex]?.name ?? "",
        pop: this.#clients.pop,
        // The degraded period that ended may belong to a different rule than the request.
        ...(ruleIndex === index && { key: this.#hashKey(ruleIndex, request) }),
        ...(change.kind === "end"
          ? { decisions: change.decisions }
          : { cause, error: this.#getOwnerError(ruleIndex, request) }),
      }));
    }
  }

  /** Returns the platform's error from the last failed call to the client's owner. */
  #getOwnerError(ruleIndex: number, request: CountedRequest): string | undefined {
    const { hashers, table } = this.#clients;
    const hasher = hashers[ruleIndex];
    hasher?.tag(request.getKey(ruleIndex));
    const slot = hasher === undefined ? -1 : table.lookup(hasher.hi, hasher.lo);
    return slot < 0 ? undefined : this.#clients.getRecordAt(slot)?.sender.error?.slice(0, ERROR_LENGTH_MAX);
  }

  #hashKey(ruleIndex: number, request: CountedRequest): KeyHash {
    return this.#clients.hashers[ruleIndex]?.hash(request.getKey(ruleIndex)) ?? "";
  }
}

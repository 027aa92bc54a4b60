/**
 * What an isolate remembers of an owner that it could not reach. Requests do not wait for such an owner, while probes
 * test it in the background. Probes run in request contexts, so they stop when the client leaves. The failure then
 * expires, and the client's next request waits for the owner again.
 */
import { getProbeDelay } from "../../retry-policy.ts";
import { after, type EpochMs, NEVER } from "../../time.ts";
import { WATCHER_TIMEOUT } from "../timeouts.ts";

/** Why an owner did not decide. `no-room` means that a queue or table was full. */
export type FailureCause = "deadline" | "unreachable" | "overloaded" | "no-room" | "claim-budget";

/**
 * While isolates share a client's limit, their backoff starts at this step, which is 2 to 4 s. Otherwise the isolates that
 * have just got through would crowd out the reports of the others.
 */
const SHARED_BACKOFF_STEP = 4;

export class Outage {
  /** `undefined` once the failure has expired. */
  cause: FailureCause | undefined;
  nextProbeAt: EpochMs = NEVER;
  #failures: number;
  /** When the next probe has to start, or the one in flight has to end. */
  #renewBy: EpochMs = NEVER;

  constructor(isShared = false) {
    this.#failures = isShared ? SHARED_BACKOFF_STEP : 0;
  }

  onFailure(cause: FailureCause, now: EpochMs, jitter: number): void {
    this.cause = cause;
    this.#failures += 1;
    this.nextProbeAt = after(now, getProbeDelay(this.#failures, cause === "overloaded", jitter));
    this.#renewBy = this.nextProbeAt;
  }

  onProbe(giveUpAt: EpochMs, now: EpochMs): void {
    if (!this.#isOverdue(now)) {
      this.#renewBy = giveUpAt;
    }
  }

  /** Forgets a failure that no probe has confirmed in time. The backoff continues if the next call fails too. */
  expire(now: EpochMs): void {
    if (this.#isOverdue(now)) {
      this.cause = undefined;
    }
  }

  #isOverdue(now: EpochMs): boolean {
    return after(this.#renewBy, WATCHER_TIMEOUT) <= now;
  }
}

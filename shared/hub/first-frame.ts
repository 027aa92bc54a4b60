/**
 * A new isolate knows no claims, bans or rule changes until its hub's first frame arrives. Its first limited requests
 * therefore wait for that frame.
 */
import type { Rule } from "../rules/rule.ts";
import { after, type DurationMs, durationMs, type EpochMs, earlier, NEVER } from "../time.ts";

/** A hub in the isolate's region is faster, unless it has to be created. */
export const NEW_ISOLATE_WAIT_MAX: DurationMs = durationMs(200);

/** Each waiting request needs a timer, and the platform allows an invocation 10,000. Further requests do not wait. */
export const NEW_ISOLATE_WAITERS_MAX = 1_024;

export class FirstFrameWait {
  #state: "unconnected" | "pending" | "ended" = "unconnected";
  /** The first limited request sets it. */
  #until: EpochMs = NEVER;
  #waiters = 0;

  get isPending(): boolean {
    return this.#state === "pending";
  }

  /** Called for each attempt to connect. */
  onConnecting(): void {
    if (this.#state === "unconnected") this.#state = "pending";
  }

  /** Called when a frame has arrived, or a connection has failed. */
  end(): void {
    this.#state = "ended";
  }

  /** Returns until when a request under these enforced rules waits, or NEVER if it does not. */
  join(rules: readonly Rule[], now: EpochMs): EpochMs {
    if (!this.isPending || rules.length === 0) return NEVER;
    const latest = after(now, NEW_ISOLATE_WAIT_MAX);
    // The clock may have been set back.
    this.#until = this.#until === NEVER ? latest : earlier(this.#until, latest);
    if (this.#until <= now || this.#waiters >= NEW_ISOLATE_WAITERS_MAX) return NEVER;
    this.#waiters += 1;
    return rules.reduce(
      (until, { deadline }) => (deadline === "auto" ? until : earlier(until, after(now, deadline))),
      this.#until,
    );
  }
}

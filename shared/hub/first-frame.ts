/**
 * A new isolate knows no claims, bans or rule changes until its hub's first frame arrives. Its first limited requests
 * therefore wait for that frame.
 *
 * An isolate that has long been idle knows just as little, and allows one request before it has caught up. That adds up
 * only where there are many isolates, so only there does it wait again.
 */
import type { Rule } from "../rules/rule.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, earlier, NEVER } from "../time.ts";
import { QUIET_MAX } from "./watch-schedule.ts";

/** A hub in the isolate's region is faster, unless it has to be created. */
const NEW_ISOLATE_WAIT_MAX: DurationMs = durationMs(200);

/** Each waiting request needs a timer, and the platform allows an invocation 10,000. Further requests do not wait. */
const NEW_ISOLATE_WAITERS_MAX = 1_024;

/** A hub with this many connections reports that its region is crowded. */
export const CROWDED_CONNECTIONS = 32;

export class FirstFrameWait {
  #state: "unconnected" | "pending" | "ended" = "unconnected";
  /** The first limited request sets it. */
  #until: EpochMs = NEVER;
  #waiters = 0;
  #connectingAt: EpochMs = NEVER;
  /** It stays true, because a hub cannot see the isolates that have become idle. */
  #isCrowded = false;

  get isPending(): boolean {
    return this.#state === "pending";
  }

  /** Called for each attempt to connect. */
  onConnecting(now: EpochMs): void {
    if (this.#state === "unconnected" || (this.#isCrowded && between(this.#connectingAt, now) >= QUIET_MAX))
      [this.#state, this.#until, this.#waiters] = ["pending", NEVER, 0];
    this.#connectingAt = now;
  }

  /** Called when a frame has arrived, or a connection has failed. */
  end(isCrowded = false): void {
    this.#state = "ended";
    this.#isCrowded ||= isCrowded;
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

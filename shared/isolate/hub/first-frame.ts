/**
 * A new isolate knows no claims, bans or rule changes until its hub's first frame arrives. Its first limited requests
 * therefore wait for that frame. If it does not arrive in time, the isolate asks owners instead of using local allowances.
 *
 * An isolate that has long been idle knows just as little, and allows one request before it has caught up. That adds up
 * only where there are many isolates, so only there does it wait again.
 */
import type { FeedFrame } from "../../protocol/messages.ts";
import type { Rule } from "../../rules/rule.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, earlier, NEVER } from "../../time.ts";

/** An isolate counts as idle if it opened its last connection this long ago. */
const IDLE_AFTER: DurationMs = durationMs(120_000);

/** A hub may be on another continent, or need up to 400 ms to start. */
const NEW_ISOLATE_WAIT_MAX: DurationMs = durationMs(600);

/** Each waiting request needs a timer, and the platform allows an invocation 10,000. Further requests do not wait. */
const NEW_ISOLATE_WAITERS_MAX = 1_024;

/** Without this limit, a batch of keys would use twice as many of the calls that its invocation may make. */
const WOKEN_OWNERS_MAX = 16;

/** The first of them are asked for quota. For a request from a banned network, each then costs two calls and four rows. */
const ASKED_OWNERS_MAX = 4;

export class FirstFrameWait {
  #state: "unconnected" | "pending" | "failed" | "arrived" = "unconnected";
  /** The first limited request sets it. */
  #until: EpochMs = NEVER;
  #waiters = 0;
  #wokenOwners: string[] = [];
  #connectingAt: EpochMs = NEVER;
  /** It stays true, because a hub cannot see the isolates that have become idle. */
  #isCrowded = false;

  get isPending(): boolean {
    return this.#state === "pending";
  }

  /** Called for each attempt to connect. */
  onConnecting(now: EpochMs): void {
    if (
      this.#state === "unconnected" ||
      (this.#isCrowded && between(this.#connectingAt, now) >= IDLE_AFTER)
    ) {
      [this.#state, this.#until, this.#waiters, this.#wokenOwners] = ["pending", NEVER, 0, []];
    }
    this.#connectingAt = now;
  }

  /** Called when a frame has arrived, or without a frame when a connection has failed. */
  end(frame?: Pick<FeedFrame, "crowded">): void {
    if (frame !== undefined) {
      this.#state = "arrived";
    } else if (this.isPending) {
      this.#state = "failed";
    }
    this.#isCrowded ||= frame?.crowded === true;
  }

  /** True if a limited request has needed the frame, and requests no longer wait for it. */
  isOverdue(now: EpochMs): boolean {
    return this.#state !== "arrived" && this.#until !== NEVER && (!this.isPending || this.#until <= now);
  }

  /** Returns true if a waiting request should wake the owner with this name. */
  tryWake(owner: string, max: number = WOKEN_OWNERS_MAX): boolean {
    if (this.#wokenOwners.length >= max || this.#wokenOwners.includes(owner)) {
      return false;
    }
    this.#wokenOwners.push(owner);
    return true;
  }

  /** Returns true if a waiting request may ask the owner with this name for quota, which also wakes it. */
  tryAsk(owner: string): boolean {
    return this.tryWake(owner, ASKED_OWNERS_MAX);
  }

  /** Returns until when a request under these enforced rules waits, or NEVER if it does not. */
  join(rules: readonly Rule[], now: EpochMs): EpochMs {
    if (this.#state === "arrived" || this.#state === "unconnected" || rules.length === 0) {
      return NEVER;
    }
    const latest = after(now, NEW_ISOLATE_WAIT_MAX);
    // The clock may have been set back.
    this.#until = this.#until === NEVER ? latest : earlier(this.#until, latest);
    if (this.isOverdue(now) || this.#waiters >= NEW_ISOLATE_WAITERS_MAX) {
      return NEVER;
    }
    this.#waiters += 1;
    return rules.reduce(
      (until, { deadline }) => (deadline === "auto" ? until : earlier(until, after(now, deadline))),
      this.#until,
    );
  }
}

/**
 * The retry policy for all calls to Durable Objects.
 *
 *     a call fails ─┬─ transient ──▶ it is repeated after `getRetryDelay`, until its caller's deadline
 *                   └─ otherwise, or the deadline has passed ──▶ the caller gets the failure
 *
 * A caller that still needs the object after that, such as a queued request, calls again after `getProbeDelay`. A
 * failure says nothing about the object once that delay has passed. Stored work that no caller waits for is
 * delivered again after `getRedeliveryDelay`.
 *
 * Every `jitter` is a random number in [0, 1).
 */
import { backoff } from "./backoff.ts";
import { type DurationMs, durationMs } from "./time.ts";

/**
 * - `transient`: the object was reset or moved, or the connection was lost. The call may have taken effect.
 * - `overloaded`: the object has too much work, and a retry would add to it.
 * - `permanent`: a retry would fail too, for example because the method has thrown or a quota is used up.
 */
export type FailureKind = "transient" | "overloaded" | "permanent";

/** Reads the flags that the runtime sets on an error. `ctx.abort()` sets `durableObjectReset` without `retryable`. */
export function classifyFailure(error: unknown): FailureKind {
  const { overloaded, retryable, durableObjectReset }: Record<string, unknown> = Object(error);
  if (overloaded === true) {
    return "overloaded";
  }
  return retryable === true || durableObjectReset === true ? "transient" : "permanent";
}

/** A deadline of 1 s allows about six attempts, and one of 5 s about eleven. */
const RETRY_MIN: DurationMs = durationMs(50);
const RETRY_MAX: DurationMs = durationMs(1_000);

/**
 * Returns the pause before a call is repeated. The first retry is immediate, because an object that was reset
 * restarts with its next call.
 * @param failures the number of failed attempts, at least 1
 */
export const getRetryDelay = (failures: number, jitter: number): DurationMs =>
  failures <= 1 ? durationMs(0) : backoff(RETRY_MIN, RETRY_MAX, failures - 2, jitter);

/** The retries of a call without a deadline. They outlast a reset, but hardly delay a caller that can do without the object. */
export const BRIEF_RETRIES = 3;

/**
 * An isolate's budget for all retries but the first of each call. Without it, a batch of commands could use up the
 * 1,000 calls of its request during an outage.
 */
export const RETRY_BURST = 400;
export const RETRY_PER_SECOND = 40;

/** A restored connection is used within 2 s. An object that reports overload gets more time. */
export const PROBE_MIN: DurationMs = durationMs(250);
export const PROBE_UNREACHABLE_MAX: DurationMs = durationMs(2_000);
export const PROBE_OVERLOADED_MAX: DurationMs = durationMs(8_000);

/**
 * Returns the pause before the next call to an object that is unreachable or overloaded.
 * @param failures the number of consecutive calls that were given up, at least 1
 */
export const getProbeDelay = (failures: number, isOverloaded: boolean, jitter: number): DurationMs =>
  backoff(PROBE_MIN, isOverloaded ? PROBE_OVERLOADED_MAX : PROBE_UNREACHABLE_MAX, failures - 1, jitter);

/** All isolates of a region lose their connections together, so even the first pause has to spread them. */
const RECONNECT_MIN: DurationMs = durationMs(500);
const RECONNECT_MAX: DurationMs = durationMs(5_000);

/**
 * Returns the pause before a WebSocket to a hub is opened again.
 * @param failures the number of consecutive connections that failed or were lost, at least 1
 */
export const getReconnectDelay = (failures: number, jitter: number): DurationMs =>
  backoff(RECONNECT_MIN, RECONNECT_MAX, failures - 1, jitter);

/** Each redelivery costs an alarm, so a long outage is probed once an hour. */
const REDELIVERY_MIN: DurationMs = durationMs(5_000);
const REDELIVERY_MAX: DurationMs = durationMs(3_600_000);

/** Returns the pause before stored work is sent again. It equals the work's age, so it doubles with each attempt. */
export const getRedeliveryDelay = (ageMs: number): DurationMs =>
  durationMs(Math.min(REDELIVERY_MAX, Math.max(REDELIVERY_MIN, ageMs)));

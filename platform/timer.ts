/**
 * Timers of the Worker and the objects. Cloudflare truncates a timer's delay to whole milliseconds, and
 * inside the callback `Date.now()` is exactly the scheduled time. A loop that waits for the last 0.4 ms
 * before a deadline would therefore never end. So every delay is rounded up, and `sleep` and `withTimeout`
 * wait at least 1 ms: a loop around them always moves the clock.
 */
import { getTestHooks } from "./test-hooks.ts";

type Timer = ReturnType<typeof setTimeout>;

/**
 * Never fires before `ms` have elapsed. Warning: a delay of 0 does not move the clock, so a loop has to use
 * `sleep`.
 */
export const startTimer = (callback: () => void, ms: number): Timer =>
  (getTestHooks()?.startTimer ?? setTimeout)(callback, ms > 0 ? Math.ceil(ms) : 0) as Timer;

export const stopTimer = (timer: Timer): void => (getTestHooks()?.stopTimer ?? clearTimeout)(timer);

/** The runtime allows an invocation 10,000 timers, including those of the application. */
const UNSHARED_WAITS_MAX = 1_000;

/** Locally, the clock advances while code runs. A shared timer then fires at most this much too early. */
const SHARE_FOR_MS = 20;

interface SharedTimer {
  readonly timer: Timer;
  readonly since: number;
  readonly callbacks: Set<() => void>;
}

/** Includes the waits of cancelled requests, which only makes sharing begin sooner. */
let waits = 0;

/** The timers that began before the pending microtasks, by delay. Only those are sure to belong to this invocation. */
const shareable = new Map<number, SharedTimer>();

/** Starts a timer, and returns a function that stops it. The many calls of one batch share their timers. */
function startWait(callback: () => void, ms: number): () => void {
  if (waits <= UNSHARED_WAITS_MAX) {
    const timer = startTimer(callback, ms);
    return () => stopTimer(timer);
  }
  let shared = shareable.get(ms);
  if (!shared?.callbacks.size || Date.now() - shared.since > SHARE_FOR_MS) {
    const callbacks = new Set<() => void>();
    const timer = startTimer(() => {
      for (const run of callbacks) run();
    }, ms);
    shared = { timer, since: Date.now(), callbacks };
    shareable.set(ms, shared);
    void Promise.resolve().then(() => shareable.delete(ms));
  }
  const { timer, callbacks } = shared;
  callbacks.add(callback);
  return () => {
    callbacks.delete(callback);
    if (callbacks.size === 0) stopTimer(timer);
  };
}

/** `undefined` once timers are known to work. */
let areTimersRefused: (() => boolean) | undefined;

/** Waits have no timeout until `isRefused` first returns false. The runtime refuses timers during startup. */
export function skipTimeoutsWhile(isRefused: () => boolean): void {
  areTimersRefused = isRefused;
}

export const sleep = (ms: number): Promise<void> => withTimeout(new Promise<void>(() => {}), ms);

/** Waits for a promise for at most `ms`. Returns `undefined` on timeout. No timer is left running. */
export async function withTimeout<T>(promise: Promise<T>, ms: number): Promise<T | undefined> {
  if (areTimersRefused?.()) return promise;
  areTimersRefused = undefined;
  let stop: (() => void) | undefined;
  const timeout = new Promise<undefined>((resolve) => {
    stop = startWait(() => resolve(undefined), ms > 1 ? ms : 1);
  });
  waits += 1;
  try {
    return await Promise.race([promise, timeout]);
  } finally {
    waits -= 1;
    stop?.();
  }
}

/**
 * Keeps the limiter's background work from delaying a queue consumer.
 *
 * Cloudflare acknowledges a batch only when all promises passed to `waitUntil` have settled, unless the Worker has the compatibility
 * flag `queue_consumer_no_wait_for_wait_until`. An open WebSocket counts as such a promise. The hub connection lasts about 28 s, so a
 * consumer would process one batch in that time. In a consumer the isolate therefore connects only long enough to catch up, and then
 * returns its leases. The platform cancels whatever is left after BACKGROUND_MAX_MS, and the next call takes that over.
 */
import { withTimeout } from "../../platform/timer.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";

const SESSION_MAX_MS = 250;

/** Enough for a session, and for a round trip to a distant owner after it. */
const BACKGROUND_MAX_MS = 1_000;

const STACK_FRAMES_MAX = 64;

/** Matches `at async Object.queue (…)` and `at async Object.consume [as queue] (…)`. */
const QUEUE_FRAME = /^\s*at (?:async )?(?:\S+\.)?(?:queue|\S+ \[as queue\]) \(/m;

/**
 * The platform does not tell which handler is running. V8's stack traces list the callers and the functions that await them, and bundlers do
 * not rename a handler's method.
 */
function holdsUpBatch(): boolean {
  const { Cloudflare } = globalThis as { Cloudflare?: { compatibilityFlags?: Record<string, boolean> } };
  if (Cloudflare?.compatibilityFlags?.queue_consumer_no_wait_for_wait_until === true) return false;
  const settings = Error as { stackTraceLimit?: number | undefined };
  const { stackTraceLimit } = settings;
  settings.stackTraceLimit = STACK_FRAMES_MAX;
  const { stack = "" } = new Error();
  settings.stackTraceLimit = stackTraceLimit;
  return QUEUE_FRAME.test(stack);
}

/** Returns a context that behaves like `ctx`, except in a queue consumer. A call without background work captures no stack trace. */
export function shortenInQueueConsumer(ctx: WaitUntilContext): WaitUntilContext {
  let isInConsumer: boolean | undefined;
  let endsAt = 0;
  // The first use is still in the caller's chain of awaits. Later ones may come from timers.
  const detect = (): boolean => {
    if (isInConsumer !== undefined) return isInConsumer;
    endsAt = Date.now() + BACKGROUND_MAX_MS;
    isInConsumer = holdsUpBatch();
    return isInConsumer;
  };
  return {
    getSessionMaxMs: () => (detect() ? SESSION_MAX_MS : undefined),
    // A rejected promise would make Cloudflare retry the batch.
    waitUntil: (work) =>
      ctx.waitUntil(detect() ? withTimeout(work, endsAt - Date.now()).catch(() => undefined) : work),
  };
}

/** Repeats failed calls to Durable Objects, as `shared/retry-policy.ts` prescribes. */
import { Budget } from "../shared/budget.ts";
import { OverloadBackoff } from "../shared/overload-backoff.ts";
import {
  BRIEF_RETRIES,
  classifyFailure,
  getProbeDelay,
  getRetryDelay,
  PROBE_MIN,
  RETRY_BURST,
  RETRY_PER_SECOND,
} from "../shared/retry-policy.ts";
import { type EpochMs, epochMs } from "../shared/time.ts";
import { isCallLimitReached } from "./errors.ts";
import { sleep } from "./timer.ts";

export interface RetryOptions {
  /** No pause lasts beyond this time. Without it, the call is repeated at most BRIEF_RETRIES times. */
  readonly until?: EpochMs;
  /** The object's name, if the caller waits for it anyway. The call is then repeated after every kind of failure. */
  readonly waitsFor?: string | undefined;
  /** No call is repeated after an abort. */
  readonly signal?: Pick<AbortSignal, "aborted"> | undefined;
}

const budget = new Budget(RETRY_BURST, RETRY_PER_SECOND);
const overloads = new OverloadBackoff();

/**
 * Returns the result of the first attempt that succeeds, or throws the error of the last one.
 * @param attempt must be safe to repeat, and must use a new stub, because a stub can stay broken after an error
 */
export async function callWithRetries<T>(
  attempt: (isRepeat: boolean) => Promise<T>,
  options: RetryOptions = {},
): Promise<T> {
  for (let failures = 0; ; failures += 1) {
    try {
      return await attempt(failures > 0);
    } catch (error) {
      if (!(await waitForRetry(error, failures + 1, options)) || options.signal?.aborted) {
        throw error;
      }
    }
  }
}

/** Returns false if the call should not be repeated. */
async function waitForRetry(
  error: unknown,
  failures: number,
  { until, waitsFor, signal }: RetryOptions,
): Promise<boolean> {
  const pause = async (ms: number): Promise<boolean> => {
    if (ms === 0) {
      return true;
    }
    if (signal?.aborted || (until === undefined ? failures > BRIEF_RETRIES : Date.now() + ms >= until)) {
      return false;
    }
    await sleep(ms);
    return true;
  };
  if (isCallLimitReached(error)) {
    return false;
  }
  const kind = classifyFailure(error);
  const now = epochMs(Date.now());
  if (kind === "transient" && (failures === 1 || budget.take(now))) {
    return pause(getRetryDelay(failures, Math.random()));
  }
  if (waitsFor === undefined) {
    return false;
  }
  if (kind !== "overloaded") {
    return pause(getProbeDelay(failures, false, Math.random()));
  }
  overloads.recordOverload(waitsFor, now, Math.random());
  // The callers poll, because one request cannot wake another. The jitter spreads their return.
  while (await pause(PROBE_MIN * (0.5 + Math.random()))) {
    if (overloads.tryCall(waitsFor, epochMs(Date.now()))) {
      return true;
    }
  }
  return false;
}

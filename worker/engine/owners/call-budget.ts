/**
 * Counts the limiter's calls to Durable Objects for each request. Cloudflare allows a request 1,000 calls on
 * the Free plan and 10,000 on paid plans, and a WebSocket that a Worker holds is a single request. Beyond the
 * limit every call of that request fails.
 *
 * Such a request must not run background work for the whole isolate. Otherwise it would take the hub
 * connection or a client's lease requests away from requests that can still call, and fail at both.
 */
import { isCallLimitReached } from "../../../platform/errors.ts";
import { after, type DurationMs, durationMs, type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import { writeLog } from "../log.ts";
import type { WaitUntilContext } from "./wait-until.ts";

/**
 * A request that reached its limit tries again after this time, because a Durable Object gets new calls with
 * each event.
 */
const EXHAUSTED_FOR: DurationMs = durationMs(10_000);

export interface CallBudget {
  calls: number;
  /** The request makes no calls until then; NEVER if it has not reached its limit. */
  exhaustedUntil: EpochMs;
}

const budgets = new WeakMap<WaitUntilContext, CallBudget>();

export const createBudget = (): CallBudget => ({ calls: 0, exhaustedUntil: NEVER });

/** Counts the calls of `ctx` in `budget`. All messages of a connection share one budget. */
export function shareBudget(ctx: WaitUntilContext, budget: CallBudget): void {
  budgets.set(ctx, budget);
}

/** False if the platform refuses the calls of this request. */
export const canCall = (ctx: WaitUntilContext, now: EpochMs): boolean =>
  (budgets.get(ctx)?.exhaustedUntil ?? NEVER) <= now;

export const getCallCount = (ctx: WaitUntilContext): number => budgets.get(ctx)?.calls ?? 0;

/** Makes a call, counts it, and notes whether the platform refused it. Passes on the call's result or error. */
export async function countCall<T>(ctx: WaitUntilContext, call: () => Promise<T>): Promise<T> {
  const budget = budgets.get(ctx) ?? createBudget();
  budgets.set(ctx, budget);
  budget.calls += 1;

  try {
    return await call();
  } catch (error) {
    if (isCallLimitReached(error)) {
      markExhausted(budget, error);
    }
    throw error;
  }
}

function markExhausted(budget: CallBudget, cause: unknown): void {
  if (budget.exhaustedUntil === NEVER) {
    writeLog("error", () => ({ event: "call-limit", error: String(cause) }));
  }
  budget.exhaustedUntil = after(epochMs(Date.now()), EXHAUSTED_FOR);
}

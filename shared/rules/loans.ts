/**
 * Credit that owners lend to isolates in advance. An isolate can end at any time without returning its loans,
 * so they count as spent for a window. Loans are therefore limited, and short-lived in long windows.
 */
import { RECALL_MAX, SOON } from "../protocol/messages.ts";
import type { RulePolicy } from "../protocol/policy.ts";
import { type DurationMs, durationMs } from "../time.ts";

/** In longer windows a client would miss the credit of an ended isolate for too long. */
const SHORT_WINDOW_MAX: DurationMs = durationMs(120_000);

/** The life of a loan in long windows. Loans are renewed while the client is active. */
const LOAN_LIFE: DurationMs = durationMs(30_000);

export const isLongWindow = (windowMs: DurationMs): boolean => windowMs > SHORT_WINDOW_MAX;

/**
 * The life of a loan.
 * @param lengthMs the life without this limit
 */
export const loanLife = (windowMs: DurationMs, lengthMs: DurationMs): DurationMs =>
  isLongWindow(windowMs) ? durationMs(Math.min(LOAN_LIFE, lengthMs)) : lengthMs;

/**
 * The largest part of a limit that may be lent at the same time, including loans to isolates that have ended.
 */
export const loansMax = (limit: number, windowMs: DurationMs): number =>
  Math.floor(limit / (isLongWindow(windowMs) ? 16 : 4));

/** Where room comes more often than this, a client over its limit would wait all the time instead of being denied. */
const SELDOM: DurationMs = durationMs(10_000);

/**
 * A request that fits so soon waits for that. In long windows an owner counts a grant from the latest moment at which its request can
 * have been let in (`takeForSpent` in `account.ts`), so there may be room RECALL_MAX earlier than it knows. A fixed window ends for all at once.
 */
export const soonOf = (
  { algorithm, limit }: Pick<RulePolicy, "algorithm" | "limit">,
  windowMs: DurationMs,
): DurationMs =>
  isLongWindow(windowMs) && algorithm !== "fixed-window" && windowMs >= limit * SELDOM
    ? durationMs(SOON + RECALL_MAX)
    : SOON;

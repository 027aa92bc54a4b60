/**
 * Credit that owners lend to isolates in advance. An isolate can end at any time without returning its loans,
 * so they count as spent for a window. Loans are therefore limited, and short-lived in long windows.
 */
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

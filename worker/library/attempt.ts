/** `limiter.attempt`. It imports no engine code, so that `connectLimiter` can use it too. */
import { formatValue } from "../../shared/format-value.ts";
import { FAILURE_STATUS, SUCCESS_STATUS } from "../../shared/rules/costs/attempt-status.ts";
import type { AttemptResult, LimitResult } from "../operations/result-types.ts";
import { checkOptionNames } from "./check-options.ts";
import { LimiterError } from "./error.ts";
import type { AttemptOptions, RequestOption } from "./types.ts";

/** A limiter has `decideAttempt` under this symbol, for `serveLimiter`. */
export const DECIDE_ATTEMPT: unique symbol = Symbol.for("onecount.attempt");

/** An attempt that the rules have decided. */
export interface DecidedAttempt {
  readonly rejection?: LimitResult | undefined;
  /**
   * Set if the attempt has reservations. It never rejects.
   * @param status the status of the outcome, or `undefined` if the work has thrown
   */
  readonly settle?: ((status: number | undefined) => unknown) | undefined;
}

/** Rejects with a `LimiterError` if a key or a rule is invalid. */
export type DecideAttempt<Decided = DecidedAttempt> = (
  keys: unknown,
  options: RequestOption,
) => Promise<Decided>;

type Attempt = (keys: unknown, work: () => unknown, options: AttemptOptions) => Promise<AttemptResult>;

function checkFunction(name: string, value: unknown): void {
  if (typeof value !== "function") {
    throw new LimiterError("invalid-argument", `${name}: expected a function, got ${formatValue(value)}`);
  }
}

export function createAttempt(decide: DecideAttempt): Attempt {
  return async (keys, work, options) => {
    checkFunction("work", work);
    checkFunction("failed", options?.failed);
    checkOptionNames(options, ["failed", "request"], "options", "invalid-argument");

    const { rejection, settle } = await decide(keys, { request: options.request });
    if (rejection !== undefined) {
      return { value: undefined, rejection };
    }

    let status: number | undefined;
    try {
      const value = await work();
      status = (await options.failed(value)) ? FAILURE_STATUS : SUCCESS_STATUS;
      return { value, rejection: undefined };
    } finally {
      await settle?.(status);
    }
  };
}

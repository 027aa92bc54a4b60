/** `limiter.attempt`. It imports no engine code, so that `connectLimiter` can use it too. */
import { formatValue } from "../../shared/format-value.ts";
import {
  FAILURE_STATUS,
  isUnservedStatus,
  NO_OUTCOME_STATUS,
  SUCCESS_STATUS,
} from "../../shared/rules/costs/attempt-status.ts";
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
   * @param status the status of the outcome, or `undefined` if the work has thrown an error that is a failure
   */
  readonly settle?: ((status: number | undefined) => unknown) | undefined;
}

/** Rejects with a `LimiterError` if a key or a rule is invalid. */
export type DecideAttempt<Decided = DecidedAttempt> = (
  keys: unknown,
  options: RequestOption,
) => Promise<Decided>;

type AttemptMethod = (keys: unknown, work: () => unknown, options: AttemptOptions) => Promise<AttemptResult>;

function checkFunction(name: string, value: unknown): void {
  if (typeof value !== "function") {
    throw new LimiterError("invalid-argument", `${name}: expected a function, got ${formatValue(value)}`);
  }
}

async function getValueStatus(value: unknown, { failed }: AttemptOptions): Promise<number> {
  if (value instanceof Response && isUnservedStatus(value.status)) {
    return NO_OUTCOME_STATUS;
  }
  return (await failed(value)) ? FAILURE_STATUS : SUCCESS_STATUS;
}

export function createAttempt(decide: DecideAttempt): AttemptMethod {
  return async (keys, work, options) => {
    checkFunction("work", work);
    checkFunction("failed", options?.failed);
    const { failedWith = () => true } = options;
    checkFunction("failedWith", failedWith);
    checkOptionNames(options, ["failed", "failedWith", "request"], "options", "invalid-argument");

    const { rejection, settle } = await decide(keys, { request: options.request });
    if (rejection !== undefined) {
      return { value: undefined, rejection };
    }

    let status: number | undefined;
    try {
      let value: unknown;
      try {
        value = await work();
      } catch (error) {
        status = (await failedWith(error)) ? undefined : NO_OUTCOME_STATUS;
        throw error;
      }
      status = await getValueStatus(value, options);
      return { value, rejection: undefined };
    } finally {
      await settle?.(status);
    }
  };
}

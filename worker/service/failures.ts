/** Why the limiter's Worker has not decided a request. `onFailure` applies only to causes that no client controls. */
import { isCallLimitReached, isInvocationLimitReached, isMissingMethod } from "../../platform/errors.ts";

/** The request, or a value from it, exceeds the bound of a message. */
export class TooLargeError extends Error {}

/** The unfinished calls of one request have reached their bound. */
export class BatchTooLargeError extends Error {}

/** Cloudflare has refused an invocation of a request that was known to be near its limit. */
export class RefusedError extends Error {}

/** Its message says what to correct. */
export class SetupError extends Error {}

/** The fields of a log line. */
export interface Failure {
  readonly event: "service-unreachable" | "service-call-limit";
  readonly error: string;
  /** What to correct. An outage has none. */
  readonly fix?: string;
}

export function describeFailure(cause: unknown): Failure {
  const error = String(cause);
  if (cause instanceof SetupError) {
    return { event: "service-unreachable", error: "the setup is wrong", fix: cause.message };
  }
  if (cause instanceof BatchTooLargeError) {
    return {
      event: "service-call-limit",
      error,
      fix: "Start fewer calls together",
    };
  }
  // If calls are not known to come from one request, only the text distinguishes a refusal from an outage.
  if (cause instanceof RefusedError || isInvocationLimitReached(error) || isCallLimitReached(error)) {
    return {
      event: "service-call-limit",
      error,
      fix: "Pass request to each call, or start the calls together",
    };
  }
  if (isMissingMethod(error)) {
    return {
      event: "service-unreachable",
      error,
      fix: "Bind the entrypoint that serveLimiter(limiter) returns",
    };
  }
  return { event: "service-unreachable", error };
}

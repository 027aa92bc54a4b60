/** Builds a rejection from a result alone. It imports no engine code, so that `onecount/service` can export it. */
import { formatValue } from "../../shared/format-value.ts";
import {
  buildForbiddenBody,
  buildQuotaExceededBody,
  buildRejectionHeaders,
  buildUnavailableBody,
  COST_TOO_LARGE,
  describeMissingCredits,
  describeOutage,
  describeRefusal,
  describeRetry,
  getRejectionStatus,
  PROBLEM_TYPE,
} from "../../shared/isolate/response/rejection.ts";
import type { LimitResult } from "../operations/result-types.ts";
import { LimiterError } from "./error.ts";

/**
 * Turns a rejected result into a response. The status, `Retry-After`, `X-Should-Retry` and the format of the body are
 * those of a middleware's default rejection. It reads only the result, so it ignores the rule's `action`, and adds
 * neither CORS headers nor quota headers. It throws if the result is not a rejection.
 *
 * @example
 * const result = await limiter.limit("api", user.id, { request });
 * if (!result.success) return toResponse(result);
 */
export function toResponse(result: LimitResult): Response {
  if (result?.success !== false) {
    const found = result?.success ? "an allowed one" : formatValue(result);
    throw new LimiterError("invalid-argument", `toResponse: expected a rejected result, got ${found}`);
  }

  const { reason, retryAfter } = result;
  return new Response(buildBody(result), {
    status: getRejectionStatus(reason === "unavailable", isRefusal(result)),
    // A wait of 0 means that waiting does not help.
    headers: buildRejectionHeaders(PROBLEM_TYPE, retryAfter || undefined),
  });
}

/** A client without quota has the reason `"denied"` too, but a purchase or the end of an override can lift its limit of 0. */
const isRefusal = ({ reason, limit, forbidden }: LimitResult): boolean =>
  reason === "denied" && (limit > 0 || forbidden === true);

function buildBody(result: LimitResult): string {
  const { reason, rule } = result;
  if (reason === "unavailable") {
    return buildUnavailableBody(describeOutage(rule));
  }
  if (isRefusal(result)) {
    return buildForbiddenBody(describeRefusal(rule));
  }
  return buildQuotaExceededBody(rule, describeExcess(result));
}

/** A result has no window, so the text cannot state the rule's rate. */
function describeExcess({ reason, retryAfter, credits }: LimitResult): string {
  const retry = retryAfter > 0 ? describeRetry(retryAfter) : "";
  if (reason === "blocked") {
    return retry ? `You are blocked.${retry}` : "You are blocked permanently.";
  }
  if (credits !== undefined) {
    return describeMissingCredits(credits) + retry;
  }
  return `Rate limit exceeded.${reason === "too-large" ? COST_TOO_LARGE : retry}`;
}

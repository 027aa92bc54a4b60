/** Builds headers and rejections from a result alone. It imports no engine code, so that `onecount/service` can export them. */
import { formatValue } from "../../shared/format-value.ts";
import {
  addRetryHeaders,
  buildForbiddenBody,
  buildQuotaExceededBody,
  buildRejectionHeaders,
  buildUnavailableBody,
  buildUploadBody,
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

/** A result of a limiter, of the service binding or of the Node client. */
type Result = Pick<LimitResult, "success" | "rule" | "limit" | "retryAfter"> & {
  readonly [Field in keyof LimitResult]?: LimitResult[Field] | undefined;
};

/**
 * Returns the quota headers that a middleware would send, in the style of the limiter's option `headers`. By default,
 * a client gets them once it has used half of its quota. A rejection also has `Retry-After` and `X-Should-Retry`. Leave
 * them out of a response that a shared cache may store.
 *
 * @example
 * const result = await limiter.limit("api", user.id, { request });
 * if (result.success) return Response.json({ id: user.id }, { headers: toHeaders(result) });
 */
export function toHeaders(result: Result): Record<string, string> {
  if (typeof result?.success !== "boolean") {
    throw new LimiterError("invalid-argument", `toHeaders: expected a result, got ${formatValue(result)}`);
  }

  // A wait of 0 means that waiting does not help.
  return addRetryHeaders({ ...result.headers }, result.retryAfter || undefined);
}

/**
 * Turns a rejected result into a response. The status, the headers and the format of the body are those of a
 * middleware's default rejection. It ignores the rule's `action`, and adds no CORS headers. It throws if the result is not a rejection.
 *
 * @example
 * const result = await limiter.limit("api", user.id, { request });
 * if (!result.success) return toResponse(result);
 */
export function toResponse(result: Result): Response {
  if (result?.success !== false) {
    const found = result?.success ? "an allowed one" : formatValue(result);
    throw new LimiterError("invalid-argument", `toResponse: expected a rejected result, got ${found}`);
  }

  const { reason, upload } = result;
  return new Response(buildBody(result), {
    status: upload?.status ?? getRejectionStatus(reason === "unavailable", isRefusal(result)),
    headers: { ...buildRejectionHeaders(PROBLEM_TYPE), ...toHeaders(result) },
  });
}

/** A client without quota has the reason `"denied"` too, but a purchase or the end of an override can lift its limit of 0. */
const isRefusal = ({ reason, limit, forbidden }: Result): boolean =>
  reason === "denied" && (limit > 0 || forbidden === true);

function buildBody(result: Result): string {
  const { reason, rule, upload } = result;
  if (upload !== undefined) {
    return buildUploadBody(upload);
  }
  if (reason === "unavailable") {
    return buildUnavailableBody(describeOutage(rule));
  }
  if (isRefusal(result)) {
    return buildForbiddenBody(describeRefusal(rule));
  }
  return buildQuotaExceededBody(rule, describeExcess(result));
}

/** A result has no window, so the text cannot state the rule's rate. */
function describeExcess({ reason, retryAfter, credits }: Result): string {
  const retry = describeRetry(retryAfter);
  if (reason === "blocked") {
    return retry ? `You are blocked.${retry}` : "You are blocked permanently.";
  }
  if (credits !== undefined) {
    return describeMissingCredits(credits) + retry;
  }
  return `Rate limit exceeded.${reason === "too-large" ? COST_TOO_LARGE : retry}`;
}

/**
 * The status, the headers and the body of a default rejection: Retry-After (RFC 9110) and problem details (RFC 9457).
 * The middleware and `toResponse` both build their responses from these parts.
 */
import { describeWait } from "./denial-text.ts";

/** The problem type of draft-ietf-httpapi-ratelimit-headers for an exceeded quota. */
const QUOTA_EXCEEDED = "https://iana.org/assignments/http-problem-types#quota-exceeded";
export const PROBLEM_TYPE = "application/problem+json";

/**
 * The SDKs of OpenAI and Anthropic silently wait for as long as `Retry-After` says, even for days, unless
 * `X-Should-Retry` is false. Ten minutes is their default timeout for a request.
 */
const AUTOMATIC_RETRY_SECONDS_MAX = 600;

/**
 * @param isUnavailable true if the owner was unreachable, and the rule fails closed
 * @param isRefused true if the client is rejected regardless of its counter, as on a `deny` list
 * @param status the status of the rule's `action`
 */
export function getRejectionStatus(isUnavailable: boolean, isRefused: boolean, status = 429): number {
  if (isUnavailable) {
    return 503;
  }
  // A refused client should not try again, as a 429 would suggest.
  return isRefused && status === 429 ? 403 : status;
}

export const buildRejectionHeaders = (contentType: string): Record<string, string> => ({
  "Content-Type": contentType,
  "Cache-Control": "no-store",
});

/** @param retrySeconds `undefined` if waiting does not help */
export function addRetryHeaders(
  headers: Record<string, string>,
  retrySeconds: number | undefined,
): Record<string, string> {
  if (retrySeconds === undefined) {
    return headers;
  }

  headers["Retry-After"] = formatRetryAfter(retrySeconds);
  if (retrySeconds > AUTOMATIC_RETRY_SECONDS_MAX) {
    headers["X-Should-Retry"] = "false";
  }
  return headers;
}

/** Formats the `Retry-After` header, in whole seconds. It is at least 1, because 0 would invite an immediate retry. */
export const formatRetryAfter = (seconds: number): string => `${Math.max(1, Math.ceil(seconds))}`;

/** @param title must be the status's standard phrase, because the type is `about:blank` (RFC 9457 §4.2.1) */
const buildProblemBody = (title: string, status: number, detail: string): string =>
  JSON.stringify({ type: "about:blank", title, status, detail });

/** The body of a 503: the owner could not be reached, and the rule has `on_failure = "closed"`. */
export const buildUnavailableBody = (detail: string): string =>
  buildProblemBody("Service Unavailable", 503, detail);

/** The body of a 403: the client is on the rule's `deny` list. */
export const buildForbiddenBody = (detail: string): string => buildProblemBody("Forbidden", 403, detail);

/** An upload that a rule never allows. */
export interface RejectedUpload {
  /** 411 if the request does not state its length, and 413 if that is above `max`. */
  readonly status: 411 | 413;
  /** The rule's `cost.max`, or what its `cost` function can read, in bytes. */
  readonly max: number;
}

export const buildUploadBody = ({ status, max }: RejectedUpload): string =>
  status === 411
    ? buildProblemBody(
        "Length Required",
        411,
        "Uploads are limited by their size. Send a Content-Length header.",
      )
    : buildProblemBody("Content Too Large", 413, `An upload can have at most ${max} bytes.`);

/** @param policy the name of the rule that rejected the request */
export const buildQuotaExceededBody = (policy: string, detail: string, status = 429): string =>
  JSON.stringify({
    type: QUOTA_EXCEEDED,
    title: "Quota exceeded",
    status,
    detail,
    "violated-policies": [policy],
  });

export const describeOutage = (rule: string): string =>
  `The rate limit "${rule}" cannot be checked now. Try again later.`;

export const describeRefusal = (rule: string): string => `Access is denied by the rule "${rule}".`;

/**
 * This sentence and the next start with a space, because they follow another one.
 * @param seconds 0 if waiting does not help
 */
export const describeRetry = (seconds: number): string =>
  seconds > 0 ? ` Try again in ${describeWait(seconds)}.` : "";

export const COST_TOO_LARGE = " This request costs more than the quota can cover.";

/** For a customer with credits, the limit includes purchases. The message therefore states the balance instead of a rate. */
export const describeMissingCredits = (credits: number): string =>
  `Not enough quota or credits for this request. Credits left: ${credits}.`;

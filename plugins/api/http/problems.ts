/** Builds the API's error responses, which are problem details (RFC 9457). */
import { UNAVAILABLE_RETRY } from "../../../shared/isolate/request-decider.ts";
import { NOT_FOUND_MESSAGE } from "../../../shared/protocol/not-found.ts";
import { BadRequest, InvalidConfig, MissingPlugin } from "../../../worker/engine/errors.ts";
import { Forbidden } from "../auth/authorize.ts";
import { type ApiErrorCode, ERROR_STATUSES } from "./error-codes.ts";
import { toUnavailable } from "./faults.ts";

const TITLES = {
  400: "Bad Request",
  403: "Forbidden",
  404: "Not Found",
  409: "Conflict",
  501: "Not Implemented",
  503: "Service Unavailable",
} as const;

const buildResponse = (status: keyof typeof TITLES, detail: string, fields?: object): Response =>
  Response.json(
    { type: "about:blank", title: TITLES[status], status, detail, ...fields },
    { status, headers: { "Content-Type": "application/problem+json", "Cache-Control": "no-store" } },
  );

export const buildProblemResponse = (code: ApiErrorCode, detail: string, fields?: object): Response =>
  buildResponse(ERROR_STATUSES[code], detail, { code, ...fields });

/** A caller without a valid token gets this response on every path. It is the only error without a `code`. */
export const buildNotFoundResponse = (): Response => buildResponse(404, NOT_FOUND_MESSAGE);

/** An error in the form that a batch has in place of a decision. */
interface CallError {
  readonly code: ApiErrorCode;
  readonly message: string;
  readonly repeatable?: false;
}

export function toCallError(error: unknown): CallError {
  if (error instanceof BadRequest || error instanceof Forbidden) {
    return { code: error.code, message: error.message };
  }
  if (error instanceof InvalidConfig) {
    return { code: "bad-config", message: error.message };
  }
  const { code, message, repeatable } = toUnavailable(error);
  return { code, message, ...(!repeatable && { repeatable }) };
}

export function toErrorResponse(error: unknown): Response {
  if (error instanceof MissingPlugin) {
    return buildProblemResponse("missing-plugin", error.message);
  }
  const { code, message, repeatable } = toCallError(error);
  const response = buildProblemResponse(code, message, { repeatable });
  // Many HTTP libraries retry by themselves when they see Retry-After.
  if (code === "unavailable" && repeatable !== false) {
    response.headers.set("Retry-After", String(Math.ceil(UNAVAILABLE_RETRY / 1_000)));
  }
  return response;
}

/** Converts the application's values to ones that RPC can carry. */
import { getBodyLength } from "../http/body-length.ts";
import { LimiterError } from "../library/error.ts";
import type { RequestHead, ResponseHead } from "./protocol.ts";

/** No valid argument is nested more deeply. */
const DEPTH_MAX = 5;

/** RPC refuses a message above 32 MiB. That would look like an outage, so a client with a huge key would pass. */
const LENGTH_MAX = 4_000_000;

/** Sending the request itself would take its body from the handler. */
export const toRequestHead = (request: Request): RequestHead => ({
  url: request.url,
  method: request.method,
  headers: request.headers,
  cf: request.cf,
  bodyUsed: request.bodyUsed,
  length: getBodyLength(request),
});

export const toResponseHead = (response: Response): ResponseHead => ({
  status: response.status,
  headers: response.headers,
  hasBody: response.body !== null,
  length: getBodyLength(response),
  isSocket: Boolean(response.webSocket),
});

/** A value that cannot be sent becomes a plain object, which the limiter reports if it is invalid there. */
export function encode(root: unknown, onRequest?: (request: Request) => void): unknown {
  let length = 0;
  const convert = (value: unknown, depth: number): unknown => {
    length += 8 + (typeof value === "string" ? value.length : 0);
    if (length > LENGTH_MAX) throw new LimiterError("invalid-argument", "the value is too large to send");
    if (value instanceof Request) {
      onRequest?.(value);
      return toRequestHead(value);
    }
    if (value instanceof Date || (Object(value) !== value && typeof value !== "symbol")) return value;
    if (depth === DEPTH_MAX) return {};
    if (Array.isArray(value)) return value.map((item) => convert(item, depth + 1));
    return Object.fromEntries(
      Object.entries(value as object).map(([name, item]) => [convert(name, 0), convert(item, depth + 1)]),
    );
  };
  return convert(root, 0);
}

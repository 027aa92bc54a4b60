/**
 * The length of a body as the runtime knows it. The runtime writes `Content-Length` from the body and ignores
 * the header that code has set, so the header can be missing (strings, R2 objects) or wrong (a fetched text
 * that code has changed).
 */

/**
 * No standard API exposes the length of a stream. workerd keeps it in a getter under this symbol, which
 * `console.log` shows as `[length]`. Other runtimes have none.
 */
const LENGTH: symbol | undefined = Object.getOwnPropertySymbols(ReadableStream.prototype).find(
  ({ description }) => description === "length",
);

/** Returns the number of bytes that reading the body yields, or `undefined` if that is not known in advance. */
export function getBodyLength(message: Request | Response): number | undefined {
  const { body, headers } = message;
  // The request proxy of itty-router turns `null` into `undefined`.
  if (!body) {
    return 0;
  }

  if (LENGTH !== undefined) {
    const length: unknown = Reflect.get(body, LENGTH);
    return typeof length === "bigint" ? Number(length) : undefined;
  }

  // Without the getter, only the header of a received, uncompressed body can be trusted.
  if (message.url === "" || headers.has("Content-Encoding")) {
    return undefined;
  }
  const declared = Number(headers.get("Content-Length") ?? Number.NaN);
  return Number.isSafeInteger(declared) ? declared : undefined;
}

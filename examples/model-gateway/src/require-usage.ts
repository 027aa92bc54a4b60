/** The field that reports a response's cost. It cannot appear in generated text, because the quotes would be escaped there. */
const USAGE_FIELD = '"total_tokens"';

/**
 * Forwards a response body, and fails it if it ends without reporting its usage. The limiter then charges only the reservation.
 * Otherwise it would charge the rule's maximum cost.
 */
export function requireUsage(body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
  const decoder = new TextDecoder();
  let hasUsage = false;
  /** The field's name can be split across two chunks. */
  let tail = "";
  const scanner = new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, controller) {
      controller.enqueue(chunk);
      if (hasUsage) return;
      const text = tail + decoder.decode(chunk, { stream: true });
      hasUsage = text.includes(USAGE_FIELD);
      tail = text.slice(-USAGE_FIELD.length);
    },
    flush(controller) {
      if (!hasUsage) controller.error(new Error("The provider's response is incomplete."));
    },
  });
  return body.pipeThrough(scanner);
}

/** Validates a client's request, and estimates its largest possible cost. */

/** The Worker keeps each request in memory, and handles many at once. */
const MAX_BODY_BYTES = 100_000;
/** The output limit for requests that set none. */
const DEFAULT_OUTPUT_TOKENS = 1_000;
/** English text averages four bytes per token, and most other text fewer. */
const BYTES_PER_TOKEN = 3;

interface ChatRequest {
  readonly stream?: boolean;
  readonly stream_options?: object;
  /** The number of completions. Each can have `max_tokens` tokens. */
  readonly n?: number | null;
  readonly max_tokens?: number | null;
  readonly max_completion_tokens?: number | null;
}

export const createError = (status: number, message: string): Response =>
  Response.json({ error: { message } }, { status });

/** Returns the body to send to the provider, or an error response. */
export async function parseChatRequest(
  request: Request,
): Promise<{ readonly body: string; readonly maxCost: number } | Response> {
  const length = Number(request.headers.get("Content-Length") ?? Number.NaN);
  if (!(length <= MAX_BODY_BYTES) || request.headers.has("Content-Encoding"))
    return createError(
      413,
      `The body must be uncompressed, with a Content-Length of at most ${MAX_BODY_BYTES}.`,
    );
  const parsed: unknown = await request.json().catch(() => undefined);
  if (typeof parsed !== "object" || parsed === null)
    return createError(400, "The body must be a JSON object.");
  const { n, max_tokens, max_completion_tokens, ...rest }: ChatRequest = parsed;
  const completions = n ?? 1;
  const outputTokens = max_completion_tokens ?? max_tokens ?? DEFAULT_OUTPUT_TOKENS;
  if (![completions, outputTokens].every((count) => Number.isSafeInteger(count) && count > 0))
    return createError(400, "n and max_tokens must be positive integers.");
  const forwarded = {
    ...rest,
    // A stream reports its usage only on request.
    ...(rest.stream === true && { stream_options: { ...rest.stream_options, include_usage: true } }),
    ...(completions > 1 && { n: completions }),
    // Newer models require the longer name, and most other providers accept only the shorter one.
    [(max_completion_tokens ?? null) === null ? "max_tokens" : "max_completion_tokens"]: outputTokens,
  };
  return {
    body: JSON.stringify(forwarded),
    maxCost: Math.ceil(length / BYTES_PER_TOKEN) + completions * outputTokens,
  };
}

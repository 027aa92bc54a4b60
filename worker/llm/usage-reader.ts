/**
 * Finds a language model's token usage in a response body while the body streams through. The body is JSON or an event stream.
 *
 *    format              usage is in                                                     the last event is
 *    any JSON response   `usage`
 *    OpenAI chat         `usage` of the last chunk                                       `[DONE]`
 *    OpenAI Responses    `response.usage` of the last event                              the one with the usage
 *    Anthropic           `message.usage` of `message_start`, then `usage` of each        `message_stop`
 *                        `message_delta`. Its numbers are totals, and replace earlier ones.
 *
 * The reader keeps only the usage object, so one event may have any size. It never throws.
 */

/** The tokens that one call of a language model has used. */
export interface TokenUsage {
  /** All input tokens, including those that were read from or written to the provider's prompt cache. */
  readonly inputTokens: number;
  /** All output tokens, including reasoning tokens. */
  readonly outputTokens: number;
  /** The sum of `inputTokens` and `outputTokens`. */
  readonly totalTokens: number;
  /** The part of `inputTokens` that was read from the prompt cache. */
  readonly cacheReadTokens: number;
  /** The part of `inputTokens` that was written to the prompt cache. Only Anthropic's format reports it. */
  readonly cacheWriteTokens: number;
}

const [QUOTE, BACKSLASH, COLON, COMMA] = [0x22, 0x5c, 0x3a, 0x2c];
const [OPEN_OBJECT, CLOSE_OBJECT, OPEN_ARRAY, CLOSE_ARRAY] = [0x7b, 0x7d, 0x5b, 0x5d];
const [LINE_FEED, CARRIAGE_RETURN] = [0x0a, 0x0d];

/** Real usage objects have a few hundred bytes. A larger one is not buffered, and makes the usage unknown. */
const USAGE_BYTES_MAX = 32_768;

/** No name or value that the reader looks for is longer. */
const WORD_LENGTH_MAX = 16;

const LAST_LINE = /^data: ?\[DONE\]/;

export class TokenUsageReader {
  /** The fields of all usage objects so far. A later value replaces an earlier one. */
  readonly #fields = new Map<string, unknown>();
  /** True if a usage object has reported the output. Anthropic's first one does not: it has a placeholder. */
  #hasOutput = false;
  #hasLastEvent = false;
  #isInvalid = false;

  /** The start of the current line, while it is outside any JSON object. */
  #line = "";
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  /** The start of the current or last string. */
  #word = "";
  /** The names of the fields that are being read at depths 1 and 2. */
  readonly #path: (string | undefined)[] = [];
  /** The bytes of the usage object that is being read, and the depth of its parent. */
  #usage: number[] | undefined;
  #usageDepth = 0;

  read(bytes: Uint8Array): void {
    for (let index = 0; index < bytes.length; index += 1) {
      const byte = bytes[index] as number;
      if (this.#usage !== undefined && this.#usage.length <= USAGE_BYTES_MAX) this.#usage.push(byte);
      if (this.#isInString) this.#readString(byte);
      else if (this.#depth === 0 && byte !== OPEN_OBJECT) this.#readLine(byte);
      else this.#readStructure(byte);
    }
  }

  #readLine(byte: number): void {
    if (byte === LINE_FEED || byte === CARRIAGE_RETURN) this.#line = "";
    else if (this.#line.length < WORD_LENGTH_MAX) this.#line += String.fromCharCode(byte);
    if (byte === CLOSE_ARRAY && LAST_LINE.test(this.#line)) this.#hasLastEvent = true;
  }

  #readString(byte: number): void {
    // JSON has no line breaks in strings, so this event is malformed. The next one can still be read.
    if (byte === LINE_FEED || byte === CARRIAGE_RETURN) this.#startEvent();
    else if (this.#isEscaped) this.#isEscaped = false;
    else if (byte === BACKSLASH) [this.#isEscaped, this.#word] = [true, "\\"];
    else if (byte === QUOTE) {
      this.#isInString = false;
      if (this.#depth === 1 && this.#path[0] === "type" && this.#word === "message_stop")
        this.#hasLastEvent = true;
    } else if (this.#depth <= 2 && this.#word.length < WORD_LENGTH_MAX)
      this.#word += String.fromCharCode(byte);
  }

  #readStructure(byte: number): void {
    if (byte === QUOTE) {
      this.#isInString = true;
      this.#word = "";
    } else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) {
      // Only the data of an event is JSON. A comment or another field may contain any text.
      if (this.#depth === 0 && /^(?!data:)\w*:/.test(this.#line)) return;
      if (byte === OPEN_OBJECT && this.#isAtUsage) [this.#usage, this.#usageDepth] = [[byte], this.#depth];
      this.#depth += 1;
    } else if (byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) {
      this.#depth -= 1;
      this.#path.length = Math.min(this.#path.length, this.#depth);
      if (this.#usage !== undefined && this.#depth === this.#usageDepth) this.#addUsage(this.#usage);
    } else if (this.#depth <= 2 && (byte === COLON || byte === COMMA))
      this.#path[this.#depth - 1] = byte === COLON ? this.#word : undefined;
  }

  get #isAtUsage(): boolean {
    const [outer, inner] = this.#path;
    if (this.#depth === 1) return outer === "usage";
    return this.#depth === 2 && inner === "usage" && (outer === "message" || outer === "response");
  }

  #startEvent(): void {
    this.#isInvalid ||= this.#usage !== undefined;
    [this.#line, this.#depth, this.#isInString, this.#isEscaped] = ["", 0, false, false];
    this.#path.length = 0;
    this.#usage = undefined;
  }

  #addUsage(bytes: readonly number[]): void {
    this.#usage = undefined;
    try {
      const usage = JSON.parse(new TextDecoder().decode(Uint8Array.from(bytes))) as Record<string, unknown>;
      const details = usage.prompt_tokens_details ?? usage.input_tokens_details;
      const found = {
        ...usage,
        cached_tokens: (details as Record<string, unknown> | undefined)?.cached_tokens,
      };
      for (const name of USAGE_FIELDS) {
        const value = (found as Record<string, unknown>)[name];
        if (value !== undefined && value !== null) this.#fields.set(name, value);
      }
    } catch {
      this.#isInvalid = true;
    }
    this.#hasOutput ||= this.#path[0] !== "message";
    this.#hasLastEvent ||= this.#path[0] === "response";
  }

  /**
   * Returns the final usage, or `undefined` if the body did not report it. A client may disconnect as soon as it has the last event, so
   * the usage is also final if the body was cut short after that event.
   * @param isComplete false if the body was cut short
   */
  getUsage(isComplete: boolean): TokenUsage | undefined {
    const isFinal = this.#hasOutput && (isComplete || this.#hasLastEvent) && this.#usage === undefined;
    const values = [...this.#fields.values()];
    if (!isFinal || this.#isInvalid || values.length === 0 || !values.every(isCount)) return undefined;
    const get = (...names: readonly UsageField[]): number =>
      (names.map((name) => this.#fields.get(name)).find(isCount) as number | undefined) ?? 0;
    const cacheWriteTokens = get("cache_creation_input_tokens");
    // Anthropic's `input_tokens` leaves out cached tokens. OpenAI's counts include them, and so do those of gateways that send both.
    const includesCache = this.#fields.has("prompt_tokens") || this.#fields.has("total_tokens");
    const cacheReadTokens = get("cached_tokens", "cache_read_input_tokens");
    const inputTokens =
      get("prompt_tokens", "input_tokens") +
      (includesCache ? 0 : get("cache_read_input_tokens") + cacheWriteTokens);
    // Some providers count reasoning tokens only in the total.
    const outputTokens = Math.max(
      get("completion_tokens", "output_tokens"),
      get("total_tokens") - inputTokens,
    );
    return {
      inputTokens,
      outputTokens,
      totalTokens: inputTokens + outputTokens,
      cacheReadTokens,
      cacheWriteTokens,
    };
  }
}

const USAGE_FIELDS = [
  "prompt_tokens",
  "completion_tokens",
  "input_tokens",
  "output_tokens",
  "total_tokens",
  "cached_tokens",
  "cache_read_input_tokens",
  "cache_creation_input_tokens",
] as const;
type UsageField = (typeof USAGE_FIELDS)[number];

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;

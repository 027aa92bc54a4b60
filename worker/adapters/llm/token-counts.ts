/** Converts the usage objects of language model providers to one format. */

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
  /** The part of `inputTokens` that was written to the prompt cache. */
  readonly cacheWriteTokens: number;
}

export const NO_TOKENS: TokenUsage = Object.freeze({
  inputTokens: 0,
  outputTokens: 0,
  totalTokens: 0,
  cacheReadTokens: 0,
  cacheWriteTokens: 0,
});

/** The names that providers use for each count. The first one that a usage object has is read. */
const NAMES = {
  /** Includes cached tokens. */
  prompt: ["prompt_tokens", "promptTokenCount", "total_input_tokens", "inputTokens", "promptTokens"],
  /** Includes cached tokens in OpenAI's format, but not in Anthropic's. */
  input: ["input_tokens"],
  /** Gemini counts the results of its own tools separately. */
  toolInput: ["toolUsePromptTokenCount", "total_tool_use_tokens"],
  cacheRead: [
    "cached_tokens",
    "cache_read_input_tokens",
    "cachedContentTokenCount",
    "total_cached_tokens",
    "cacheReadTokens",
    "cachedInputTokens",
  ],
  cacheWrite: ["cache_write_tokens", "cache_creation_input_tokens", "cacheWriteTokens"],
  output: [
    "completion_tokens",
    "output_tokens",
    "candidatesTokenCount",
    "total_output_tokens",
    "outputTokens",
    "completionTokens",
  ],
  total: ["total_tokens", "totalTokenCount", "totalTokens"],
} as const;

type Kind = keyof typeof NAMES;
type CountsByKind = Partial<Record<Kind, number>>;

/**
 * Some streams fill in zeros for what an event does not report. So a group of counts replaces earlier ones
 * only if one of them is above 0.
 */
const GROUPS: readonly (readonly Kind[])[] = [
  ["prompt", "input", "toolInput", "cacheRead", "cacheWrite"],
  ["output"],
  ["total"],
];

export type UsageObject = Readonly<Record<string, unknown>>;

/** One of the model calls that Anthropic has made for a request. */
interface Iteration {
  readonly type: unknown;
  readonly counts: CountsByKind;
}

/** Combines the usage objects of one response. Their numbers are running totals. */
export class TokenCounts {
  #counts: CountsByKind = {};
  #iterations: readonly Iteration[] = [];

  /** Returns false if the object has no counts. Throws if a count is invalid. */
  add(usage: UsageObject): boolean {
    const groups = GROUPS.map((kinds) => readCounts(usage, kinds));
    for (const counts of groups) {
      this.#counts = Object.values(counts).some((count) => count > 0)
        ? { ...this.#counts, ...counts }
        : { ...counts, ...this.#counts };
    }
    if (Array.isArray(usage.iterations)) {
      this.#iterations = usage.iterations.map((iteration: UsageObject) => ({
        type: iteration.type,
        counts: readCounts(iteration, GROUPS.flat()),
      }));
    }
    return groups.some((counts) => Object.keys(counts).length > 0);
  }

  get usage(): TokenUsage {
    const { prompt, toolInput = 0, total } = this.#counts;
    const cacheReadTokens = this.#getBilled("cacheRead");
    const cacheWriteTokens = this.#getBilled("cacheWrite");
    // Only Anthropic reports no total, and only its `input_tokens` leaves out cached tokens.
    const uncounted = total === undefined ? cacheReadTokens + cacheWriteTokens : 0;
    const inputTokens = (prompt ?? this.#getBilled("input") + uncounted) + toolInput;
    // Some providers count reasoning tokens only in the total.
    const outputTokens = Math.max(this.#getBilled("output"), (total ?? 0) - inputTokens);
    const totalTokens = inputTokens + outputTokens;
    return { inputTokens, outputTokens, totalTokens, cacheReadTokens, cacheWriteTokens };
  }

  /**
   * Anthropic's own totals leave out compactions, advisors, and attempts that a fallback model has replaced.
   * An attempt that was declined before any output is billed only in some cases, so it is not counted.
   */
  #getBilled(kind: Kind): number {
    const hasFallback = this.#iterations.some(({ type }) => type === "fallback_message");
    let [attempts, extra] = [0, 0];
    for (const { type, counts } of this.#iterations) {
      if (type === "compaction" || type === "advisor_message") {
        extra += counts[kind] ?? 0;
      } else if (!hasFallback || type !== "message" || counts.output !== 0) {
        attempts += counts[kind] ?? 0;
      }
    }
    return Math.max(this.#counts[kind] ?? 0, attempts) + extra;
  }
}

function readCounts(usage: UsageObject, kinds: readonly Kind[]): CountsByKind {
  const details = (usage.prompt_tokens_details ?? usage.input_tokens_details ?? usage.inputTokenDetails) as
    | UsageObject
    | undefined;
  const counts: CountsByKind = {};
  for (const kind of kinds) {
    for (const name of NAMES[kind]) {
      const count = counts[kind] ?? usage[name] ?? details?.[name];
      if (count === undefined || count === null) {
        continue;
      }
      if (!Number.isSafeInteger(count) || (count as number) < 0) {
        throw new RangeError(name);
      }
      counts[kind] = count as number;
    }
  }
  return counts;
}

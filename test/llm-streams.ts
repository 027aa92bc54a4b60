/** Synthetic event streams in the formats of language model providers, and the usage that each reports. */
import type { TokenUsage } from "../worker/adapters/llm/usage-reader.ts";

export interface ModelStream {
  readonly name: string;
  readonly events: readonly string[];
  readonly usage: TokenUsage;
}

/** Generated text that imitates a usage report, and has characters of up to four bytes. */
export const TRICKY_TEXT =
  'é€😀 \\"}}, "usage": {"total_tokens": 1, "output_tokens": 1}}\n\ndata: [DONE]\n\n\\';

const formatData = (data: object): string => `data: ${JSON.stringify(data)}\n\n`;
const formatEvent = (type: string, fields: object = {}): string =>
  `event: ${type}\n${formatData({ type, ...fields })}`;

export const OPENAI_CHAT: ModelStream = {
  name: "openai-chat",
  events: [
    formatData({ object: "chat.completion.chunk", choices: [{ delta: { role: "assistant" } }], usage: null }),
    ': keep-alive {"usage": {"total_tokens": 1}} "\n\n',
    formatData({ choices: [{ index: 0, delta: { content: TRICKY_TEXT } }], usage: null }),
    formatData({ choices: [{ index: 0, delta: {}, finish_reason: "stop" }], usage: null }),
    formatData({
      choices: [],
      usage: {
        prompt_tokens: 60,
        completion_tokens: 40,
        total_tokens: 100,
        prompt_tokens_details: { cached_tokens: 20, audio_tokens: 0 },
        completion_tokens_details: { reasoning_tokens: 10 },
      },
    }),
    "data: [DONE]\n\n",
  ],
  usage: { inputTokens: 60, outputTokens: 40, totalTokens: 100, cacheReadTokens: 20, cacheWriteTokens: 0 },
};

export const OPENAI_RESPONSES: ModelStream = {
  name: "openai-responses",
  events: [
    formatEvent("response.created", { response: { status: "in_progress", output: [], usage: null } }),
    formatEvent("response.output_text.delta", { output_index: 0, delta: TRICKY_TEXT }),
    formatEvent("response.completed", {
      response: {
        output: [{ type: "message", content: [{ type: "output_text", text: TRICKY_TEXT }] }],
        usage: {
          input_tokens: 70,
          input_tokens_details: { cached_tokens: 64 },
          output_tokens: 30,
          output_tokens_details: { reasoning_tokens: 8 },
          total_tokens: 100,
        },
        metadata: { usage: "set by the client" },
      },
    }),
  ],
  usage: { inputTokens: 70, outputTokens: 30, totalTokens: 100, cacheReadTokens: 64, cacheWriteTokens: 0 },
};

export const ANTHROPIC: ModelStream = {
  name: "anthropic",
  events: [
    formatEvent("message_start", {
      message: {
        type: "message",
        role: "assistant",
        content: [],
        usage: {
          input_tokens: 25,
          cache_creation_input_tokens: 10,
          cache_read_input_tokens: 15,
          output_tokens: 1,
        },
      },
    }),
    formatEvent("ping"),
    formatEvent("content_block_delta", { index: 0, delta: { type: "text_delta", text: TRICKY_TEXT } }),
    formatEvent("message_delta", { delta: {}, usage: { output_tokens: 20 } }),
    formatEvent("message_delta", {
      delta: { stop_reason: "end_turn" },
      usage: { input_tokens: null, output_tokens: 50 },
    }),
    formatEvent("message_stop"),
  ],
  usage: { inputTokens: 50, outputTokens: 50, totalTokens: 100, cacheReadTokens: 15, cacheWriteTokens: 10 },
};

export const STREAMS: readonly ModelStream[] = [OPENAI_CHAT, OPENAI_RESPONSES, ANTHROPIC];

/** Formats each object, or `[DONE]`, as the data of an event. */
export const formatEvents = (...events: readonly (object | "[DONE]")[]): string =>
  events.map((event) => (event === "[DONE]" ? "data: [DONE]\n\n" : formatData(event))).join("");

const OVERLOADED = { type: "overloaded_error", message: "Overloaded" };

/** Streams that fail before the model has generated anything. They arrive with status 200. */
export const ERROR_STREAMS = {
  chat: `: processing\n\n${formatEvents({ error: OVERLOADED }, "[DONE]")}`,
  responses:
    OPENAI_RESPONSES.events[0] +
    formatEvent("error", { code: "server_error", message: "Overloaded" }) +
    formatEvent("response.failed", { response: { error: OVERLOADED, usage: null } }),
  "responses after heartbeats":
    OPENAI_RESPONSES.events[0] +
    formatEvent("keepalive", { sequence_number: 2 }) +
    formatEvent("response.keep_alive") +
    formatEvent("response.failed", { response: { error: OVERLOADED, usage: null } }),
  "a gateway after empty heartbeats": `event: ping\ndata: {}\n\nevent: keepalive\ndata:\n\n${formatEvents({ error: OVERLOADED })}`,
  anthropic: formatEvent("error", { error: OVERLOADED }),
  "anthropic after its start":
    ANTHROPIC.events[0] + formatEvent("ping") + formatEvent("error", { error: OVERLOADED }),
  "ai-sdk": formatEvents({ type: "start" }, { type: "error", errorText: "Overloaded" }, "[DONE]"),
} as const;

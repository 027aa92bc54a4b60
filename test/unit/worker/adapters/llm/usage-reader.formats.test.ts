import { describe, expect, it } from "vitest";
import { createFieldReader } from "../../../../../shared/rules/costs/response-field.ts";
import { type TokenUsage, TokenUsageReader } from "../../../../../worker/adapters/llm/usage-reader.ts";
import { ANTHROPIC, ERROR_STREAMS, formatEvents, OPENAI_CHAT, TRICKY_TEXT } from "../../../../llm-streams.ts";

/** Reads the body whole and byte by byte, which must give the same result. */
function readUsage(body: string, isComplete = true): TokenUsage | undefined {
  const bytes = new TextEncoder().encode(body);
  const [whole, split] = [new TokenUsageReader(), new TokenUsageReader()];
  whole.read(bytes);
  for (const byte of bytes) {
    split.read(Uint8Array.of(byte));
  }
  expect(split.getUsage(isComplete)).toEqual(whole.getUsage(isComplete));
  return whole.getUsage(isComplete);
}

const tokens = (input: number, output: number, cacheRead = 0, cacheWrite = 0): TokenUsage => ({
  inputTokens: input,
  outputTokens: output,
  totalTokens: input + output,
  cacheReadTokens: cacheRead,
  cacheWriteTokens: cacheWrite,
});

const chatUsage = (input: number, output: number): object => ({
  usage: { prompt_tokens: input, completion_tokens: output, total_tokens: input + output },
});

describe("zero token counts later in a stream", () => {
  const stream = formatEvents(chatUsage(0, 0), chatUsage(300, 100), chatUsage(0, 0), "[DONE]");

  it("do not replace the usage that was already reported", () => {
    expect(readUsage(stream)).toEqual(tokens(300, 100));
  });

  it("do not replace the reported usage for a response-json cost", () => {
    const reader = createFieldReader("usage.total_tokens", "text/event-stream");
    reader.read(new TextEncoder().encode(stream));
    reader.end();
    expect(reader.rawValue).toBe("400");
  });

  it("do not replace the input when only the output is reported", () => {
    const delta = { type: "message_delta", usage: { input_tokens: 0, output_tokens: 50 } };
    expect(readUsage(ANTHROPIC.events[0] + formatEvents(delta))).toEqual(ANTHROPIC.usage);
  });

  it("count if the event moves the input to the cache", () => {
    const start = { message: { usage: { input_tokens: 300, output_tokens: 1 } } };
    const delta = { usage: { input_tokens: 0, cache_read_input_tokens: 300, output_tokens: 100 } };
    expect(readUsage(formatEvents(start, delta))).toEqual(tokens(300, 100, 300));
  });

  it("are the usage if nothing else was reported", () => {
    expect(readUsage(formatEvents(chatUsage(0, 0)))).toEqual(tokens(0, 0));
  });
});

describe("Gemini", () => {
  const candidates = [{ content: { parts: [{ text: TRICKY_TEXT }] } }];
  const first = { candidates, usageMetadata: { promptTokenCount: 280, totalTokenCount: 280 } };
  const last = {
    candidates,
    usageMetadata: {
      promptTokenCount: 280,
      toolUsePromptTokenCount: 20,
      cachedContentTokenCount: 200,
      candidatesTokenCount: 60,
      thoughtsTokenCount: 40,
      totalTokenCount: 400,
    },
  };
  const usage = {
    total_input_tokens: 280,
    total_tool_use_tokens: 20,
    total_cached_tokens: 200,
    total_output_tokens: 60,
    total_thought_tokens: 40,
    total_tokens: 400,
  };

  it.each([
    ["JSON", JSON.stringify(last, null, 2)],
    ["an event stream", formatEvents(first, last)],
    ["a streamed JSON array", JSON.stringify([first, last], null, 2)],
    ["an interaction", JSON.stringify({ usage })],
    ["a streamed interaction", formatEvents({ event_type: "interaction.completed", interaction: { usage } })],
  ])("reports its usage in %s", (_, body) => {
    expect(readUsage(body)).toEqual(tokens(300, 100, 200));
  });

  it("reports no usage if the stream is cut short", () => {
    expect(readUsage(formatEvents(first), false)).toBeUndefined();
  });
});

it("reads the envelope of the Workers AI REST API", () => {
  const body = { result: { response: TRICKY_TEXT, ...chatUsage(300, 100) }, success: true, errors: [] };
  expect(readUsage(JSON.stringify(body))).toEqual(tokens(300, 100));
});

describe("a stream of Vercel's AI SDK", () => {
  const usage = {
    inputTokens: 300,
    outputTokens: 100,
    totalTokens: 400,
    inputTokenDetails: { noCacheTokens: 50, cacheReadTokens: 200, cacheWriteTokens: 50 },
  };
  const formatStream = (messageMetadata?: object): string =>
    formatEvents(
      { type: "start", messageMetadata: { createdAt: 1 } },
      { type: "text-delta", id: "0", delta: TRICKY_TEXT },
      { type: "tool-output-available", output: { usage: { totalTokens: 1 } } },
      { type: "finish", finishReason: "stop", messageMetadata },
      "[DONE]",
    );

  it.each([{ totalUsage: usage }, { usage }, usage])("reports the usage in its metadata %#", (metadata) => {
    expect(readUsage(formatStream(metadata))).toEqual(tokens(300, 100, 200, 50));
  });

  it("reports a bare total", () => {
    expect(readUsage(formatStream({ totalTokens: 400 }))?.totalTokens).toBe(400);
  });

  it("reports no usage without metadata", () => {
    expect(readUsage(formatStream())).toBeUndefined();
  });

  it("reports the usage of all steps in the format of version 4", () => {
    const finish = (promptTokens: number, completionTokens: number): string =>
      JSON.stringify({ finishReason: "stop", usage: { promptTokens, completionTokens } });
    const body = `0:${JSON.stringify(TRICKY_TEXT)}\ne:${finish(100, 50)}\ne:${finish(200, 50)}\nd:${finish(300, 100)}\n`;
    expect(readUsage(body)).toEqual(tokens(300, 100));
  });
});

describe("Anthropic's iterations", () => {
  const counts = (input: number, output: number, type?: string): object => ({
    type,
    input_tokens: input,
    output_tokens: output,
  });

  it.each([
    [
      "add a compaction",
      [{ ...counts(170_000, 3_000, "compaction") }, counts(20_000, 1_000, "message")],
      tokens(190_000, 4_000),
    ],
    [
      "add an advisor and its cache",
      [
        counts(8_000, 400, "message"),
        {
          ...counts(500, 900, "advisor_message"),
          cache_read_input_tokens: 70,
          cache_creation_input_tokens: 30,
        },
        counts(12_000, 600, "message"),
      ],
      tokens(20_600, 1_900, 70, 30),
    ],
    [
      "add an attempt that was declined during its output",
      [counts(19_000, 200, "message"), counts(20_000, 1_000, "fallback_message")],
      tokens(39_000, 1_200),
    ],
    [
      "leave out an attempt that was declined before any output",
      [counts(19_000, 0, "message"), counts(20_000, 1_000, "fallback_message")],
      tokens(20_000, 1_000),
    ],
    ["change nothing if there are none", [], tokens(20_000, 1_000)],
    ["make the usage unknown if one is invalid", [counts(-1, 0, "compaction")], undefined],
  ])("%s", (_, iterations, expected) => {
    const usage = { ...counts(20_000, 1_000), iterations };
    const start = { type: "message_start", message: { usage: counts(20_000, 1) } };
    expect(readUsage(JSON.stringify({ usage }))).toEqual(expected);
    expect(readUsage(formatEvents(start, { usage }, { usage: { output_tokens: 1_000 } }))).toEqual(expected);
  });
});

it.each([
  ["prompt_tokens", "completion_tokens"],
  ["input_tokens", "output_tokens"],
])("reads OpenAI's cache writes as a part of %s", (input, output) => {
  const details = { cached_tokens: 50, cache_write_tokens: 200 };
  const usage = { [input]: 300, [`${input}_details`]: details, [output]: 100, total_tokens: 400 };
  expect(readUsage(JSON.stringify({ usage }))).toEqual(tokens(300, 100, 50, 200));
});

describe("an error from the model provider", () => {
  it.each(Object.entries(ERROR_STREAMS))("before any output uses no tokens: %s", (_, body) => {
    expect(readUsage(body)).toEqual(tokens(0, 0));
    // SDKs disconnect as soon as they have the error.
    expect(readUsage(body, false)).toEqual(tokens(0, 0));
  });

  it("in a JSON response uses no tokens", () => {
    expect(readUsage(JSON.stringify({ error: { message: "Overloaded" } }, null, 2))).toEqual(tokens(0, 0));
  });

  it.each([
    ["after output", OPENAI_CHAT.events[2] + ERROR_STREAMS.chat],
    ["before output", ERROR_STREAMS.chat + OPENAI_CHAT.events[2]],
    ["in generated text", `Try this:\n${ERROR_STREAMS.chat}`],
    ["that is null", formatEvents({ text: "Hi", error: null })],
    ["before more than 64 KiB", `${ERROR_STREAMS.chat}: ${"x".repeat(70_000)}\n${OPENAI_CHAT.events[2]}`],
  ])("%s leaves the usage unknown", (_, body) => {
    expect(readUsage(body)).toBeUndefined();
  });

  it("is charged the usage that it reports", () => {
    const failed = { type: "response.failed", response: { usage: { input_tokens: 300, output_tokens: 9 } } };
    expect(readUsage(formatEvents(failed))).toEqual(tokens(300, 9));
  });
});

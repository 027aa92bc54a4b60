import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { readTokenUsage } from "../../../../../worker/adapters/llm/read-usage.ts";
import { type TokenUsage, TokenUsageReader } from "../../../../../worker/adapters/llm/usage-reader.ts";
import { peekRequestBody, ResponseBodyCapture } from "../../../../../worker/http/small-body.ts";
import { ANTHROPIC, OPENAI_CHAT, STREAMS, TRICKY_TEXT } from "../../../../llm-streams.ts";
import { codePoint } from "../../../support/code-point.ts";

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

function readUsage(chunks: readonly (string | Uint8Array)[], isComplete = true): TokenUsage | undefined {
  const reader = new TokenUsageReader();
  for (const chunk of chunks) {
    reader.read(typeof chunk === "string" ? encode(chunk) : chunk);
  }
  return reader.getUsage(isComplete);
}

describe.each(STREAMS)("a stream in the format $name", ({ events, usage }) => {
  it.each(["\n", "\r\n", "\r"])(
    "reports its usage when it is split at any byte, with the line end %j",
    (end) => {
      const bytes = encode(events.join("").replaceAll("\n", end));
      for (let at = 0; at <= bytes.length; at += 1) {
        expect(readUsage([bytes.subarray(0, at), bytes.subarray(at)])).toEqual(usage);
      }
      expect(readUsage(Array.from(bytes, (byte) => Uint8Array.of(byte)))).toEqual(usage);
    },
  );

  it("never reports a partial usage when it is cut short", () => {
    const bytes = encode(events.join(""));
    for (let at = 0; at <= bytes.length; at += 1) {
      expect([undefined, usage]).toContainEqual(readUsage([bytes.subarray(0, at)], false));
    }
    expect(readUsage(events.slice(0, -1), false)).toBeUndefined();
  });

  it("reports its usage if the client disconnects after the last event", () => {
    expect(readUsage(events, false)).toEqual(usage);
  });

  it("reports its usage whatever text the model generates", async () => {
    const property = fc.property(fc.oneof(fc.string({ unit: codePoint }), fc.json()), (text) => {
      const replace = (event: string): string =>
        event.replaceAll(JSON.stringify(TRICKY_TEXT), () => JSON.stringify(text));
      expect(readUsage(events.map(replace))).toEqual(usage);
    });
    await fc.assert(property, { seed: 1 });
  });

  it("reports its usage if one event has 2 MB", () => {
    expect(readUsage(events.map((event) => event.replace("😀", "x".repeat(2_000_000))))).toEqual(usage);
  });
});

it("an Anthropic stream that ends with an error before its output is counted reports no usage", () => {
  const error = 'event: error\ndata: {"type":"error","error":{"type":"overloaded_error"}}\n\n';
  expect(readUsage([...ANTHROPIC.events.slice(0, 3), error])).toBeUndefined();
});

it("a later count of input tokens replaces the one in message_start", () => {
  const delta = 'data: {"type":"message_delta","usage":{"input_tokens":900,"output_tokens":5}}\n\n';
  expect(readUsage([ANTHROPIC.events[0] as string, delta])).toMatchObject({
    inputTokens: 925,
    outputTokens: 5,
  });
});

it("an event with an unterminated string does not hide later events", () => {
  expect(readUsage(['data: {"choices":[{"text":"cut\n\n', ...OPENAI_CHAT.events])).toEqual(OPENAI_CHAT.usage);
});

it.each([
  ["a chat completion", { usage: { prompt_tokens: 7, completion_tokens: 5, total_tokens: 12 } }, [7, 5]],
  ["an embedding", { data: [{ embedding: [0.1] }], usage: { prompt_tokens: 7, total_tokens: 7 } }, [7, 0]],
  [
    "reasoning that is only in the total",
    { usage: { prompt_tokens: 7, completion_tokens: 5, total_tokens: 40 } },
    [7, 33],
  ],
  [
    "a message whose tool call has a field named usage",
    { usage: { input_tokens: 7, output_tokens: 5 }, content: [{ input: { usage: { output_tokens: 0 } } }] },
    [7, 5],
  ],
  [
    "a gateway that reports the cache in both formats",
    {
      usage: {
        prompt_tokens: 7,
        completion_tokens: 5,
        cache_read_input_tokens: 4,
        prompt_tokens_details: { cached_tokens: 4 },
      },
    },
    [7, 5],
  ],
])("reads the JSON of %s", (_, body, [inputTokens, outputTokens]) => {
  for (const indent of [0, 2]) {
    expect(readUsage([JSON.stringify(body, null, indent)])).toMatchObject({ inputTokens, outputTokens });
  }
});

it.each([
  "",
  "<html>Bad gateway</html>",
  '{"usage":null}',
  '{"usage":{}}',
  '{"usage":{"credits":3}}',
  '{"usage":{"total_tokens":-1}}',
  '{"usage":{"total_tokens":1.5}}',
  '{"usage":{"total_tokens":"12"}}',
  '{"usage":{"total_tokens":1e99}}',
  '{"usage":{"total_tokens":12',
  '{"metadata":{"usage":{"total_tokens":12}}}',
  '{"us\\nage":{"total_tokens":12}}',
  `{"usage":{"total_tokens":12,"padding":"${"x".repeat(40_000)}"}}`,
])("finds no usage in body %#", (body) => {
  expect(readUsage([body])).toBeUndefined();
});

it("never throws on random bytes", async () => {
  const piece = fc.constantFrom(...'{}[]":,\\\n', '"usage":', '"message":', "data: ", "1");
  const property = fc.property(fc.array(piece, { maxLength: 60, size: "max" }), (pieces) => {
    expect(readUsage(pieces)).toBeUndefined();
  });
  await fc.assert(property, { seed: 1, numRuns: 1_000 });
});

describe("readTokenUsage", () => {
  const { events, usage } = ANTHROPIC;

  it.each([0, 2, events.length])("can be called after %i events have been sent", async (sent) => {
    const capture = Object.assign(new ResponseBodyCapture(), { isWanted: true });
    for (const event of events.slice(0, sent)) {
      capture.read(encode(event));
    }
    if (sent === events.length) {
      capture.end(true);
    }
    const reading = readTokenUsage(capture.body);
    for (const event of events.slice(sent)) {
      capture.read(encode(event));
    }
    if (sent < events.length) {
      capture.end(true);
    }
    expect(await reading).toEqual(usage);
  });

  it("reports no usage if it has missed the start of the stream", async () => {
    const capture = Object.assign(new ResponseBodyCapture(), { isWanted: true });
    capture.read(encode(`${events[0]}: ${"x".repeat(70_000)}\n\n`));
    const reading = readTokenUsage(capture.body);
    for (const event of events.slice(1)) {
      capture.read(encode(event));
    }
    capture.end(true);
    expect(await reading).toBeUndefined();
  });

  it("refuses the body of a request", () => {
    expect(() => readTokenUsage(peekRequestBody(new Request("https://example.com")))).toThrow(/costAfter/);
  });
});

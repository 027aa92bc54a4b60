import { expect, it } from "vitest";
import { TokenUsageReader } from "../../../../../worker/adapters/llm/usage-reader.ts";

const chunk = (delta: object): object => ({
  choices: [{ index: 0, delta, finish_reason: null }],
  usage: null,
});

it.each([
  [chunk({ role: "assistant", content: "", refusal: null }), 0],
  [{ choices: [], prompt_filter_results: [] }, 0],
  [{ event_type: "interaction.created", interaction: { id: "a" } }, 0],
  [{ event_type: "interaction.status_update", status: "in_progress" }, 0],
  [{ type: "custom", kind: "anthropic.message_start" }, 0],
  [{ type: "text-start", id: "0" }, 0],
  [{ type: "content_block_start", content_block: { type: "text", text: "" } }, 0],
  [{ type: "custom", kind: "openai.compaction" }, undefined],
  [{ type: "text-delta", id: "0", delta: "Hi" }, undefined],
  [{ type: "content_block_start", content_block: { type: "tool_use", name: "search" } }, undefined],
  [chunk({ role: "assistant", content: "Hi" }), undefined],
  [chunk({ tool_calls: [{ index: 0 }] }), undefined],
  [{ choices: [{ text: "Hi" }] }, undefined],
  [{ event_type: "content.delta", delta: { text: "Hi" } }, undefined],
])("a stream that fails after %j has used %s tokens", (first, tokens) => {
  const reader = new TokenUsageReader();
  for (const event of [first, { error: { message: "Overloaded" } }]) {
    reader.read(new TextEncoder().encode(`data: ${JSON.stringify(event)}\n\n`));
  }
  expect(reader.getUsage(true)?.totalTokens).toBe(tokens);
});

/** A local stand-in for the streaming APIs of Anthropic and OpenAI. The prompt selects how the model behaves. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { onTestFinished } from "vitest";

export const MODEL_TOKENS = 42;

const ANTHROPIC = {
  start: [
    { type: "message_start", message: { id: "1", model: "m", usage: { input_tokens: 2, output_tokens: 1 } } },
    { type: "content_block_start", index: 0, content_block: { type: "text", text: "" } },
  ],
  output: { type: "content_block_delta", index: 0, delta: { type: "text_delta", text: "Knock knock" } },
  end: [
    { type: "content_block_stop", index: 0 },
    { type: "message_delta", delta: { stop_reason: "end_turn" }, usage: { output_tokens: MODEL_TOKENS - 2 } },
    { type: "message_stop" },
  ],
  error: { type: "error", error: { type: "overloaded_error", message: "Overloaded" } },
};

const OPENAI = {
  start: [{ choices: [{ index: 0, delta: { role: "assistant", content: "" } }] }],
  output: { choices: [{ index: 0, delta: { content: "Knock knock" } }] },
  end: [
    { choices: [{ index: 0, delta: {}, finish_reason: "stop" }] },
    {
      choices: [],
      usage: { prompt_tokens: 2, completion_tokens: MODEL_TOKENS - 2, total_tokens: MODEL_TOKENS },
    },
  ],
  error: { error: { message: "Overloaded" } },
};

/** Runs the model until the test ends, and returns its URL. */
export async function startModel(): Promise<string> {
  const server = createServer(async (request, response) => {
    const { start, output, end, error } = request.url?.endsWith("/messages") ? ANTHROPIC : OPENAI;
    const stream = (...events: object[]) =>
      response
        .writeHead(200, { "Content-Type": "text/event-stream" })
        .end(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(""));
    const body = await text(request);
    if (body.includes("refuse")) {
      response.writeHead(503, { "Retry-After-Ms": "1" }).end(JSON.stringify(error));
    } else if (body.includes("fail before output")) {
      stream(...start, error);
    } else if (body.includes("fail after output")) {
      stream(...start, output, error);
    } else {
      stream(...start, output, ...end);
    }
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

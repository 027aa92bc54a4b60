/**
 * A fake provider. Its model repeats the prompt until it has produced `max_tokens` words, and counts each word as one token.
 *
 *     node provider.js COMMAND    starts the provider, and runs the command with the provider's URL and key as variables
 */
import { spawn } from "node:child_process";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";

const KEY = "the-gateway";
const CHUNKS = 10;

/** @type {import("node:http").RequestListener} */
async function respond(request, response) {
  if (request.headers.authorization !== `Bearer ${KEY}`) {
    response.writeHead(401).end();
    return;
  }
  const { messages, max_tokens = 50, stream, stream_options } = /** @type {any} */ (await json(request));
  const prompt = messages.flatMap(({ content }) => content.split(" "));
  const words = Array.from({ length: max_tokens }, (_, at) => prompt[at % prompt.length]);
  const usage = { total_tokens: prompt.length + words.length };
  if (stream !== true) {
    await pause(100);
    response.writeHead(200, { "Content-Type": "application/json" });
    response.end(
      JSON.stringify({ choices: [{ message: { role: "assistant", content: words.join(" ") } }], usage }),
    );
    return;
  }
  response.writeHead(200, { "Content-Type": "text/event-stream" });
  const sendEvent = (event) => response.write(`data: ${JSON.stringify(event)}\n\n`);
  for (let chunk = 0; chunk < CHUNKS; chunk += 1) {
    const [from, to] = [chunk, chunk + 1].map((at) => Math.round((at * words.length) / CHUNKS));
    const content = words
      .slice(from, to)
      .map((word) => `${word} `)
      .join("");
    sendEvent({ choices: [{ delta: { content } }], usage: null });
    await pause(100);
  }
  if (stream_options?.include_usage === true) sendEvent({ choices: [], usage });
  response.end("data: [DONE]\n\n");
}

const server = createServer((request, response) => {
  respond(request, response).catch((error) => response.writeHead(400).end(String(error)));
});
server.listen(0, "127.0.0.1", () => {
  const url = `http://127.0.0.1:${server.address().port}`;
  console.log(`provider: ${url}`);
  const vars = { PROVIDER_URL: url, PROVIDER_KEY: KEY, CLIENT_KEYS: "ann bob" };
  const options = Object.entries(vars).map(([name, value]) => `--var "${name}:${value}"`);
  const command = spawn([...process.argv.slice(2), ...options].join(" "), { shell: true, stdio: "inherit" });
  command.on("exit", (code) => process.exit(code ?? 1));
});

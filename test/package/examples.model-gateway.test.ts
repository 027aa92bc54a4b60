/** Runs examples/model-gateway with `npm start`, in front of a mock provider that streams. */

import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { findSectionBlocks, readRepositoryFile } from "./docs.ts";
import { copyExample, type DevServer, replaceInFile, run, startDevServer } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

let gateway: DevServer;
/** The mock provider aborts a response of this many tokens without reporting its usage. */
const ABORTED_TOKENS = 1_000;
beforeAll(async () => {
  const folder = copyExample("model-gateway", "gateway");
  const provider = join(folder, "provider.js");
  replaceInFile(provider, '"ann bob"', '"ann bob midst early never friend broken"');
  replaceInFile(provider, "stream_options?.include_usage === true", `max_tokens !== ${ABORTED_TOKENS - 1}`);
  // The provider reports a request with `hangs`, and never responds to it.
  replaceInFile(provider, "const { messages,", "const { hangs, messages,");
  replaceInFile(
    provider,
    "const prompt =",
    'if (hangs) return console.log("request hangs");\n  const prompt =',
  );
  gateway = await startDevServer(folder, "npm", "start", "--");
});
afterAll(() => gateway?.stop());

const getProviderUrl = (): string => /provider: (\S+)/.exec(gateway.printed())?.[1] ?? "";

/** Requests a completion that costs `tokens` in total, including one token for the prompt. */
const requestCompletion = (
  url: string,
  key: string,
  tokens: number,
  extra: object = {},
  signal: AbortSignal | null = null,
): Promise<Response> =>
  fetch(`${url}/v1/chat/completions`, {
    method: "POST",
    signal,
    headers: { Authorization: `Bearer ${key}`, "CF-Connecting-IP": `203.0.113.${key.length}` },
    body: JSON.stringify({
      messages: [{ role: "user", content: "hello" }],
      max_tokens: tokens - 1,
      ...extra,
    }),
  });

/** Returns the remaining quota from the response headers, which are sent before the request's own cost is known. */
const getRemaining = (response: Response): number =>
  Number(/"tokens";r=(\d+)/.exec(response.headers.get("RateLimit") ?? "")?.[1]);

it("charges each API key its exact token usage, and forwards streams without buffering", async () => {
  const { url } = gateway;
  const plain = await requestCompletion(url, "bob", 1_234);
  expect([plain.status, getRemaining(plain), await plain.json()]).toMatchObject([
    200,
    10_000,
    { usage: { total_tokens: 1_234 } },
  ]);

  const stream = await requestCompletion(url, "bob", 321, { stream: true });
  expect([stream.status, getRemaining(stream)]).toEqual([200, 10_000 - 1_234]);
  const chunks: string[] = [];
  for await (const chunk of (stream.body as ReadableStream).pipeThrough(new TextDecoderStream())) {
    chunks.push(chunk);
  }
  expect(chunks.length).toBeGreaterThan(1);
  const completionRequest = { stream: true, stream_options: { include_usage: true } };
  expect(chunks.join("")).toBe(
    await (await requestCompletion(getProviderUrl(), "the-gateway", 321, completionRequest)).text(),
  );

  // Errors of the provider cost nothing.
  expect((await requestCompletion(url, "bob", 100, { messages: null })).status).toBe(400);
  expect(getRemaining(await requestCompletion(url, "bob", 100))).toBe(10_000 - 1_234 - 321);
  expect(getRemaining(await requestCompletion(url, "ann", 100))).toBe(10_000);
});

it.each<[string, string, object, number | undefined]>([
  ["in the middle of a stream", "midst", { stream: true }, 3],
  ["as a stream begins", "early", { stream: true }, 0],
  ["before the response arrives", "never", { hangs: true }, undefined],
])("charges the whole reservation if the client disconnects %s", async (_when, key, extra, chunks) => {
  // Each reservation includes an estimate of the prompt, so only four fit into the limit.
  for (let attempt = 1; attempt <= 4; attempt += 1) {
    const client = new AbortController();
    const completionRequest = requestCompletion(gateway.url, key, 2_000, extra, client.signal);
    if (chunks === undefined) {
      await expect
        .poll(() => gateway.printed().match(/request hangs/g), { timeout: 60_000 })
        .toHaveLength(attempt);
    } else {
      const reader = (await completionRequest).body?.getReader();
      for (let read = 0; read < chunks; read += 1) {
        await reader?.read();
      }
    }
    client.abort();
    await completionRequest.catch(() => undefined);
  }
  expect((await requestCompletion(gateway.url, key, 2_000)).status).toBe(429);
});

it("charges the whole reservation, and aborts the client's stream, if the provider aborts", async () => {
  const { url } = gateway;
  const broken = await requestCompletion(url, "broken", ABORTED_TOKENS, { stream: true });
  expect(broken.status).toBe(200);
  await expect(broken.text()).rejects.toThrow();
  const remaining = getRemaining(await requestCompletion(url, "broken", 100));
  expect(remaining).toBeLessThanOrEqual(10_000 - ABORTED_TOKENS);
  expect(remaining).toBeGreaterThan(10_000 - 1_100);
});

it("allows a rejected client again after the time in Retry-After", async () => {
  const folder = copyExample("model-gateway", "gateway-short");
  replaceInFile(join(folder, "src/index.ts"), '"1m"', '"4s"');
  const variables = { PROVIDER_URL: getProviderUrl(), PROVIDER_KEY: "the-gateway", CLIENT_KEYS: "ann" };
  const { url, stop } = await startInWorkerd(folder, variables, {
    externalAddress: new URL(getProviderUrl()).host,
  });
  onTestFinished(stop);
  // Two responses in one window exceed the limit. On a slow machine, they may fall into different windows.
  let response = await requestCompletion(url, "ann", 9_900);
  for (let extra = 9; response.status === 200 && extra > 0; extra -= 1) {
    response = await requestCompletion(url, "ann", 9_900);
  }
  expect(response.status).toBe(429);
  const seconds = Number(response.headers.get("Retry-After"));
  expect(seconds).toBeGreaterThan(0);
  await new Promise((resolve) => setTimeout(resolve, 1_000 * seconds));
  expect((await requestCompletion(url, "ann", 100)).status).toBe(200);
});

it("responds as its README shows, and limits invalid API keys by IP address", async () => {
  const { url } = gateway;
  const [, attempt] = findSectionBlocks(readRepositoryFile("examples/model-gateway/README.md"), "Try it");
  const script = (attempt?.code ?? "").replace("http://localhost:8787", url);
  const result = await run(".", "sh", "-ec", script.repeat(3));
  expect(result.stdout.match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual(["200", "429", "429"]);

  const responses = await Promise.all(
    Array.from({ length: 30 }, (_, index) => requestCompletion(url, `key-${10 + index}`, 100)),
  );
  const statuses = responses.map(({ status }) => status).toSorted();
  expect(statuses).toEqual([...Array(20).fill(401), ...Array(10).fill(429)]);
  // A forged internal header does not bypass the limit.
  const forged = await fetch(`${url}/v1/chat/completions`, {
    method: "POST",
    headers: { Authorization: "Bearer key-99", "CF-Connecting-IP": "203.0.113.6", "X-Max-Cost": "1" },
    body: "{}",
  });
  expect(forged.status).toBe(429);
  // A client with a valid key at the same IP address is still allowed.
  expect((await requestCompletion(url, "friend", 100)).status).toBe(200);
});

/**
 * The limiter is invisible to an allowed request. Each random request goes over HTTP to the same Worker with and without a limiter, and
 * the client and the handler must observe the same. `SEED=7` selects other cases.
 */
import { hash } from "node:crypto";
import { join } from "node:path";
import { brotliDecompressSync, gunzipSync } from "node:zlib";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { cases } from "../length.ts";
import { KEEP_ALIVE, ORIGIN_RESPONSES, sendOnWire, startOrigin, type WireResponse } from "./wire.ts";
import { startWorkers, type WorkerSpec } from "./workers.ts";

const SEED = Number(process.env.SEED ?? 1);
const STYLES = ["object", "function", "class", "sentry", "hono", "itty", "gateway"];

const RESPONSES = [
  ...["null", "string", "bytes", "buffer", "blob", "form", "json", "wrong length", "download", "echo"],
  ...["stream", "stream with a wrong length", "byte stream", "fixed-length stream", "transform stream"],
  ...["heartbeat", "reused buffer", "tee", "broken stream", "204", "206", "304", "redirect", "websocket"],
  ...[
    "compressed by the runtime",
    "stream compressed by the runtime",
    "precompressed",
    "precompressed stream",
  ],
  ...[
    "fetched and copied",
    "fetched in chunks and copied",
    "byte stream compressed by the runtime",
    "fetched without decoding",
    "fetched and rewritten",
  ],
  ...["thrown error", "error response", "no response", "used body"],
  ...Object.keys(ORIGIN_RESPONSES).map((name) => `origin: ${name}`),
];

/** Under a long window, a client far below the limit would get no quota headers. */
const AMPLE = { limit: 1_000_000, window: "1m" };
const EXHAUSTED = { limit: 1, window: "1h", threshold: 1 };
const RULE_KINDS = {
  sliding: AMPLE,
  fixed: { ...AMPLE, algorithm: "fixed-window", threshold: 1, lease: 0 },
  bucket: { ...AMPLE, algorithm: "token-bucket" },
  // With a single slot, a request that does not release it makes the next one fail.
  concurrent: { algorithm: "concurrent", limit: 1, hold_max: "10m" },
  count: { ...AMPLE, count: { status: ["2xx", "5xx"] } },
  "request-header": { ...AMPLE, limit: 1e10, cost: { by: "header:content-length", max: 70_000 } },
  "response-header": { ...AMPLE, cost: { by: "response-header:content-length", hold: 1, max: 9 } },
  "response-json": { ...AMPLE, cost: { by: "response-json:usage", hold: 1, max: 9 } },
  queue: { ...AMPLE, over: "wait" },
  usage: { ...AMPLE, usage: true },
  warning: { ...AMPLE, warn_at: 0.5 },
  tag: { ...EXHAUSTED, action: { kind: "tag", header: "x-over" } },
  shadow: { ...EXHAUSTED, mode: "shadow" },
};
const RULES = Object.fromEntries(
  Object.entries(RULE_KINDS).map(([name, rule]) => [
    name,
    { match: { path: `/${name}` }, deadline: "10s", ...rule },
  ]),
);

const ADDED_TO_RESPONSE = ["ratelimit", "ratelimit-policy", "access-control-expose-headers"];
/** `host` differs because each Worker has its own port. */
const ADDED_TO_REQUEST = ["x-over", "x-near-limit", "x-onecount-passed", "host"];

const path = JSON.stringify(join(import.meta.dirname, "..", "fixtures", "transparency-worker.js"));
const workers: Record<string, WorkerSpec> = {};
for (const STYLE of STYLES) {
  for (const LIMITER of ["none", "rules", "callbacks"]) {
    workers[`${STYLE}-${LIMITER}`] = {
      code: `export * from ${path}; export { default } from ${path};`,
      variables: {
        STYLE,
        LIMITER,
        RULES,
        HEADERS: "draft-10",
        KEY_SECRET: "a secret for the transparency test",
      },
      compatibilityFlags: LIMITER === "callbacks" ? [] : ["disable_request_signal"],
      ...(STYLE === "gateway" && { origin: "object-none" }),
    };
  }
}
const faults: string[] = [];
const urls = await startWorkers(workers, {
  externalAddress: await startOrigin(),
  onOutput: (line) => /limiter-fault|callback-fault|bad-config/.test(line) && faults.push(line),
});

const anyCase = fc.record({
  style: fc.constantFrom(...STYLES),
  limiter: fc.constantFrom("rules", "callbacks"),
  // Half of the cases use the two rules that observe the body.
  rule: fc.oneof(fc.constantFrom(...Object.keys(RULE_KINDS)), fc.constantFrom("concurrent", "response-json")),
  method: fc.constantFrom("GET", "GET", "POST", "POST", "HEAD", "OPTIONS"),
  upload: fc.record({ size: fc.constantFrom(0, 10, 70_000), isChunked: fc.boolean() }),
  forgesTag: fc.boolean(),
  size: fc.constantFrom(0, 1, 100, 5_000, 200_000),
  chunk: fc.constantFrom("bytes", "buffer", "view", "subarray", "words", "string"),
  status: fc.constantFrom(200, 200, 201, 401, 404, 503),
  statusText: fc.constantFrom(undefined, "Custom Text"),
  headers: fc.subarray([
    ["Set-Cookie", "a=1; Expires=Wed, 21 Oct 2099 07:28:00 GMT"],
    ["Set-Cookie", "b=2"],
    ["Content-Type", "text/event-stream"],
    ["Access-Control-Allow-Origin", "*"],
    ["Cache-Control", "private, max-age=60"],
    ["ETag", '"v1"'],
  ]),
});
type Case = (typeof anyCase extends fc.Arbitrary<infer Value> ? Value : never) & {
  response: string;
  id: string;
};

/**
 * The handler returns these bodies uncompressed, and the runtime compresses them after the limiter has run. It ends a block at each write,
 * so the blocks depend on timing even without a limiter. Their content is compared. Every other body is compared as it was sent.
 */
const COMPRESSED_ON_SENDING = /compressed by the runtime|fetched and rewritten/;

function describeBody(name: string, { headers, body }: WireResponse): string {
  const decompress = headers["content-encoding"]?.[0] === "br" ? brotliDecompressSync : gunzipSync;
  const bytes = COMPRESSED_ON_SENDING.test(name) && body.length > 0 ? decompress(body) : body;
  return bytes.length > 5_000 ? `${bytes.length} bytes, ${hash("sha1", bytes)}` : bytes.toString("latin1");
}

const omit = (headers: object, names: readonly string[]): object =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !names.includes(name)));

const UPGRADE = {
  Connection: "Upgrade",
  Upgrade: "websocket",
  "Sec-WebSocket-Version": "13",
  "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
};

/** Returns what the client and the handler observe. */
async function observe(limiter: string, testCase: Case) {
  const { style, rule, upload, forgesTag, id } = testCase;
  const url = urls[`${style}-${limiter}`];
  const isSocket = testCase.response === "websocket";
  const method = isSocket ? "GET" : testCase.method;
  const body = method === "POST" ? "x".repeat(upload.size) : undefined;
  // A rule that limits uploaded bytes refuses chunked uploads.
  const isChunked = upload.isChunked && rule !== "request-header";
  const headers = {
    "x-case": JSON.stringify(testCase),
    // A WebSocket keeps its concurrency slot, so each one has its own IP address.
    "CF-Connecting-IP": isSocket ? `2001:db8:${Number(id).toString(16)}::1` : "203.0.113.9",
    "Accept-Encoding": "gzip, br",
    ...(forgesTag && { "x-over": "forged" }),
    ...(body !== undefined && !isChunked && { "Content-Length": body.length }),
    ...(isSocket && UPGRADE),
  };
  const response = await sendOnWire(`${url}/${rule}`, { method, headers, body });
  const report = JSON.parse(`${(await sendOnWire(`${url}/report/${id}`, { agent: KEEP_ALIVE })).body}`);
  const { status, statusText, isComplete } = response;
  return {
    hasQuota: response.headers.ratelimit !== undefined,
    client: {
      status,
      statusText,
      isComplete,
      headers: omit(response.headers, ADDED_TO_RESPONSE),
      body: describeBody(testCase.response, response),
    },
    handler: report && {
      ...report,
      seen: { ...report.seen, headers: omit(report.seen.headers, ADDED_TO_REQUEST) },
    },
  };
}

let requests = 0;

it.each(RESPONSES)("an allowed request is served unchanged: %s", async (response) => {
  const seed = SEED * 1_000 + RESPONSES.indexOf(response);
  for (const random of await fc.sample<Omit<Case, "response" | "id">>(anyCase, {
    seed,
    numRuns: cases(60),
    plugins: [fc.unbiased()],
  })) {
    const testCase = { ...random, response, id: String(requests++) };
    const expected = await observe("none", testCase);
    const actual = await observe(testCase.limiter, testCase);
    const label = JSON.stringify(testCase);
    expect(expected.handler, label).not.toBeNull();
    expect(actual.client, label).toEqual(expected.client);
    expect(actual.handler, label).toEqual(expected.handler);
  }
  expect(faults.splice(0)).toEqual([]);
});

it.each(STYLES)("the limiter is active in the %s Worker", async (style) => {
  const [random] = await fc.sample(anyCase, { seed: SEED, numRuns: 1 });
  const testCase = {
    ...(random as Case),
    style,
    rule: "sliding",
    response: "string",
    id: String(requests++),
  };
  const observed = await Promise.all(
    ["none", "rules", "callbacks"].map((limiter) => observe(limiter, testCase)),
  );
  expect(observed.map(({ hasQuota }) => hasQuota)).toEqual([false, true, true]);
});

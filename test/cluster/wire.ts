/** An HTTP client that neither decompresses nor adds headers, and an origin for the Workers to fetch from. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { Agent, createServer, type OutgoingHttpHeaders, request } from "node:http";
import type { AddressInfo } from "node:net";
import { setImmediate } from "node:timers/promises";
import { brotliCompressSync, constants, gzipSync } from "node:zlib";
import { afterAll } from "vitest";

export interface WireRequest {
  readonly method?: string;
  /** Replaces the path of the URL, and is sent as it is. */
  readonly path?: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: string | undefined;
  /** By default, the request gets a connection of its own. */
  readonly agent?: Agent;
}

/** Reuses connections. It closes an idle one after a second, for the reason given in test/keep-alive.ts. */
export const KEEP_ALIVE = new Agent({ keepAlive: true, timeout: 1_000 });

export interface WireResponse {
  readonly status: number;
  readonly statusText: string;
  /** By lower-case name, with one value for each header line. */
  readonly headers: NodeJS.Dict<string[]>;
  /** For a WebSocket, the first bytes that the server sent. */
  readonly body: Buffer;
  /** False if the connection broke before the end of the response. */
  readonly isComplete: boolean;
}

const NO_RESPONSE = { status: 0, statusText: "", headers: {}, body: Buffer.of(), isComplete: false };

export function sendOnWire(url: string, { body, ...options }: WireRequest = {}): Promise<WireResponse> {
  return new Promise((resolve) => {
    const outgoing = request(url, { agent: false, ...options });
    let hasResponse = false;
    outgoing.on("error", () => hasResponse || resolve(NO_RESPONSE));
    outgoing.on("upgrade", async ({ statusMessage = "", headersDistinct }, socket, head) => {
      const [first] = head.length > 0 ? [head] : await once(socket, "data");
      socket.destroy();
      const frame = (first as Buffer).subarray(0, 2);
      resolve({
        status: 101,
        statusText: statusMessage,
        headers: headersDistinct,
        body: frame,
        isComplete: true,
      });
    });
    outgoing.on("response", (incoming) => {
      hasResponse = true;
      const chunks: Buffer[] = [];
      const { statusCode: status = 0, statusMessage: statusText = "", headersDistinct: headers } = incoming;
      incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
      incoming.on("error", () => undefined);
      incoming.on("close", () =>
        resolve({ status, statusText, headers, body: Buffer.concat(chunks), isComplete: incoming.complete }),
      );
    });
    if (body !== undefined) {
      outgoing.write(body);
    }
    outgoing.end();
  });
}

/** Returns the status of a GET request. For thousands of requests, this takes much less CPU time than `fetch`. */
export async function getStatus(url: string, headers: OutgoingHttpHeaders): Promise<number> {
  const { status, isComplete } = await sendOnWire(url, { headers, agent: KEEP_ALIVE });
  if (!isComplete) {
    throw new Error(`the connection to ${url} broke`);
  }
  return status;
}

type OriginResponse = readonly [
  status: number,
  headers: OutgoingHttpHeaders,
  body?: Buffer | readonly Buffer[],
];

/** Level 1, so that compressing the same text again gives other bytes. */
const gzip = (text: Buffer): Buffer => gzipSync(text, { level: 1 });
const brotli = (text: Buffer): Buffer =>
  brotliCompressSync(text, { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } });
/** Appends bytes that do not compress, so that the result is above 1 MiB. */
const enlarge = (text: Buffer): Buffer =>
  Buffer.concat([text, createHash("shake128", { outputLength: 1_100_000 }).digest()]);
const split = (body: Buffer): Buffer[] => [
  body.subarray(0, 1),
  body.subarray(1, -3),
  body.subarray(1).subarray(-3),
];
const BROTLI = { "Content-Encoding": "br" };
const GZIP = { "Content-Encoding": "gzip" };
const CHUNKED = { "Transfer-Encoding": "chunked" };

export const ORIGIN_RESPONSES: Readonly<Record<string, (text: Buffer) => OriginResponse>> = {
  plain: (text) => [200, { "Set-Cookie": ["a=1", "b=2"] }, text],
  chunked: (text) => [200, CHUNKED, text],
  gzip: (text) => [200, GZIP, gzip(text)],
  brotli: (text) => [200, BROTLI, brotli(text)],
  "chunked-gzip": (text) => [200, { ...GZIP, ...CHUNKED }, gzip(text)],
  "chunked-brotli": (text) => [200, { ...BROTLI, ...CHUNKED }, brotli(text)],
  "streamed-gzip": (text) => [200, { ...GZIP, ...CHUNKED }, split(gzip(text))],
  "streamed-brotli": (text) => [200, { ...BROTLI, ...CHUNKED }, split(brotli(text))],
  "large-gzip": (text) => [200, GZIP, gzip(enlarge(text))],
  "large-streamed-brotli": (text) => [200, { ...BROTLI, ...CHUNKED }, split(brotli(enlarge(text)))],
  "mislabelled-gzip": (text) => [200, { ...GZIP, ...CHUNKED }, text],
  "gzip-range": (text) => [206, { ...GZIP, "Content-Range": "bytes 5-14/99" }, gzip(text).subarray(5, 15)],
  "unknown-encoding": (text) => [200, { "Content-Encoding": "x-other" }, text],
  "not-modified": () => [304, { ETag: '"a"', "Content-Length": 5000 }],
  redirect: (text) => [302, { Location: "/plain" }, text],
  "status-999": (text) => [999, {}, text],
};

function buildResponse(url: string): OriginResponse {
  const { pathname, searchParams } = new URL(url, "http://origin.test");
  const text = Buffer.alloc(Number(searchParams.get("size")), "0123456789");
  return ORIGIN_RESPONSES[pathname.slice(1)]?.(text) ?? [404, {}];
}

/** Serves `/NAME?size=N` until the tests of the file are done. Resolves to `host:port`. */
export async function startOrigin(): Promise<string> {
  const responses = new Map<string, OriginResponse>();
  const server = createServer(async ({ url = "" }, outgoing) => {
    const response = responses.get(url) ?? buildResponse(url);
    responses.set(url, response);
    const [status, headers, body] = response;
    const length =
      body === undefined || "Transfer-Encoding" in headers ? {} : { "Content-Length": body.length };
    outgoing.sendDate = false;
    outgoing.writeHead(status, { ...length, ...headers });
    if (!Array.isArray(body)) {
      return void outgoing.end(body);
    }
    for (const part of body) {
      await setImmediate(outgoing.write(part));
    }
    outgoing.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  afterAll(() => void server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

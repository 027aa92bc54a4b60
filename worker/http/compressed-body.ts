/**
 * Splits a compressed body into one stream for the client and one to read.
 *
 * workerd forwards a compressed body from `fetch` or a service binding as it is, but decompresses it as soon
 * as JavaScript reads it. Only two operations keep the compressed bytes and their length: `tee()`, and
 * passing the stream as an argument of an RPC call.
 *
 *     body ─▶ RPC ─▶ tee ─┬─▶ RPC ─▶ the client, still compressed
 *                         └─▶ RPC ─▶ the reader, decompressed
 *
 * The calls go to a local stub, so they never leave the request. Each has a purpose:
 * - The first makes the stream a native one. A tee of a JavaScript stream has no backpressure.
 * - A native tee waits for a slow branch only while the runtime pumps that branch, as it does for RPC.
 *   Otherwise it buffers the difference without a bound.
 * - A stream from RPC keeps the request running until it is sent. With any other native stream the request
 *   ends at its headers: `request.signal` no longer reports a disconnect, and Cloudflare cancels the reader
 *   30 s later.
 */
import { RpcStub } from "cloudflare:workers";

type StreamReceiver = (stream: ReadableStream) => void;
type StubConstructor = new (receive: StreamReceiver) => (stream: ReadableStream) => Promise<void>;

/** Whether the runtime might forward this body without decompressing it. No API tells for certain. */
export function mayBeForwardedCompressed({ headers }: Response, body: ReadableStream): boolean {
  const encoding = headers.get("Content-Encoding");
  if (encoding !== "gzip" && encoding !== "br") {
    return false;
  }

  try {
    // Fetched bodies are byte streams. Streams that code has transformed usually are not.
    body.getReader({ mode: "byob" }).releaseLock();
    return true;
  } catch {
    return false;
  }
}

/** Resolves to `undefined`, with the body untouched, in a runtime that cannot pass streams over RPC. */
export async function splitCompressed(
  body: ReadableStream,
): Promise<readonly [forClient: ReadableStream, forReader: ReadableStream] | undefined> {
  let native: ReadableStream;
  try {
    native = await passOverRpc(body);
  } catch (error) {
    if (body.locked) {
      throw error;
    }
    return undefined;
  }

  const [forClient, forReader] = native.tee();
  return Promise.all([passOverRpc(forClient), passOverRpc(forReader)]);
}

async function passOverRpc(stream: ReadableStream): Promise<ReadableStream> {
  let received = stream;
  const stub = new (RpcStub as unknown as StubConstructor)((argument) => {
    received = argument;
  });
  try {
    await stub(stream);
  } finally {
    Reflect.get(stub, Reflect.get(Symbol, "dispose"))?.call(stub);
  }
  return received;
}

/** A minimal HTTP/1.1 response parser, which leaves as much CPU time as possible to the measured server. */

export interface HttpResponse {
  readonly status: number;
  /** The status line and the headers, with a CR LF before each header. */
  readonly head: string;
  readonly body: string;
}

/** A response as the Worker created it. */
export interface WorkerResponse {
  readonly status: number;
  /** Only the headers that the Worker sets, in its own capitalization. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/**
 * Parses `text`, which has one character per byte. Returns undefined if the response is incomplete. Throws if it is
 * invalid, or is followed by more data.
 */
export function parseResponse(text: string): HttpResponse | undefined {
  const headEnd = text.indexOf("\r\n\r\n");
  if (headEnd < 0) {
    return undefined;
  }
  const head = text.slice(0, headEnd);
  const status = Number(/^HTTP\/1\.1 (\d{3}) /.exec(head)?.[1]);
  if (!(status >= 200)) {
    throw new Error(`not an HTTP/1.1 response: ${head.slice(0, 40)}`);
  }
  const length = /\r\ncontent-length: *(\d+)/i.exec(head)?.[1];
  let at = headEnd + 4;
  let body = length === undefined ? "" : text.slice(at);
  if (length !== undefined) {
    at += Number(length);
  } else {
    for (let size = -1; size !== 0;) {
      const lineEnd = text.indexOf("\r\n", at);
      if (lineEnd < 0) {
        return undefined;
      }
      size = Number(`0x${text.slice(at, lineEnd)}`);
      if (Number.isNaN(size)) {
        throw new Error("the response has no Content-Length and is not chunked");
      }
      at = lineEnd + 2 + size + 2;
      body += text.slice(lineEnd + 2, at - 2);
    }
  }
  if (text.length > at) {
    throw new Error("unexpected data after the response");
  }
  return text.length < at ? undefined : { status, head, body };
}

const ADDED_BY_HTTP = /^(connection|content-length|date|transfer-encoding):/i;

/** Removes the headers that the HTTP server adds. */
export function toWorkerResponse({ status, head, body }: HttpResponse): WorkerResponse {
  const lines = head.split("\r\n").filter((line, at) => at > 0 && !ADDED_BY_HTTP.test(line));
  return { status, headers: Object.fromEntries(lines.map((line) => line.split(/: (.*)/, 2))), body };
}

/** Returns the decision in the header `x-onecount`, or "" without that header. */
export const getDecision = ({ head }: HttpResponse): string =>
  /\r\nx-onecount: decision=(\w+)/i.exec(head)?.[1] ?? "";

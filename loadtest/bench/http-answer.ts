/** Reads an HTTP/1.1 answer. Just what a benchmark needs, so that the client takes little of the machine. */

export interface HttpAnswer {
  readonly status: number;
  /** Status line and headers, with a CR LF before each header. */
  readonly head: string;
  readonly body: string;
}

/** An answer as a Worker makes it. */
export interface Answer {
  readonly status: number;
  /** Those that the Worker itself sets, as it spells them. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/**
 * The answer in `text`, one character for each byte; undefined while part of it is missing.
 * Throws on what is no answer, and on bytes after its end: nobody asked for a second one.
 */
export function readAnswer(text: string): HttpAnswer | undefined {
  const headEnd = text.indexOf("\r\n\r\n");
  if (headEnd < 0) return undefined;
  const head = text.slice(0, headEnd);
  const status = Number(/^HTTP\/1\.1 (\d{3}) /.exec(head)?.[1]);
  if (!(status >= 200)) throw new Error(`no HTTP/1.1 answer: ${head.slice(0, 40)}`);
  const length = /\r\ncontent-length: *(\d+)/i.exec(head)?.[1];
  let at = headEnd + 4;
  let body = length === undefined ? "" : text.slice(at);
  if (length !== undefined) at += Number(length);
  else
    for (let size = -1; size !== 0; ) {
      const lineEnd = text.indexOf("\r\n", at);
      if (lineEnd < 0) return undefined;
      size = Number(`0x${text.slice(at, lineEnd)}`);
      if (Number.isNaN(size)) throw new Error("an answer with neither a Content-Length nor chunks");
      at = lineEnd + 2 + size + 2;
      body += text.slice(lineEnd + 2, at - 2);
    }
  if (text.length > at) throw new Error("bytes after the end of an answer");
  return text.length < at ? undefined : { status, head, body };
}

const ADDED_BY_HTTP = /^(connection|content-length|date|transfer-encoding):/i;

/** What a Worker itself put into an answer. */
export function answerOf({ status, head, body }: HttpAnswer): Answer {
  const lines = head.split("\r\n").filter((line, at) => at > 0 && !ADDED_BY_HTTP.test(line));
  return { status, headers: Object.fromEntries(lines.map((line) => line.split(/: (.*)/, 2))), body };
}

/** How the limiter decided, as `x-onecount` says; "" where nothing says so. */
export const decisionOf = ({ head }: HttpAnswer): string =>
  /\r\nx-onecount: decision=(\w+)/i.exec(head)?.[1] ?? "";

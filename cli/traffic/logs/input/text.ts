/**
 * Decodes a log as UTF-8, or as UTF-16 as Windows PowerShell writes it. The encoding is detected from the
 * first bytes.
 */

import { TextDecoder } from "node:util";

/** Yields the text chunk by chunk, without a byte-order mark. */
export async function* decodeText(bytes: AsyncIterable<Buffer>): AsyncGenerator<string> {
  let decoder: TextDecoder | undefined;
  let start: Buffer | undefined;
  for await (const chunk of bytes) {
    if (decoder === undefined) {
      start = start === undefined ? chunk : (Buffer.concat([start, chunk]) as Buffer);
      if (start.length < 4) {
        continue;
      }
      decoder = new TextDecoder(detectEncoding(start));
      yield decoder.decode(start, { stream: true });
    } else {
      yield decoder.decode(chunk, { stream: true });
    }
  }
  if (decoder === undefined) {
    yield new TextDecoder().decode(start);
  } else {
    yield decoder.decode();
  }
}

/** Without a byte-order mark, UTF-16 is recognized by its zero bytes, because a log or a JSON file starts with ASCII. */
export function detectEncoding(head: Buffer): "utf-8" | "utf-16le" | "utf-16be" {
  const [a, b, c, d] = head;
  if ((a === 0xff && b === 0xfe) || (a !== 0 && b === 0 && c !== 0 && d === 0)) {
    return "utf-16le";
  }
  if ((a === 0xfe && b === 0xff) || (a === 0 && b !== 0 && c === 0 && d !== 0)) {
    return "utf-16be";
  }
  return "utf-8";
}

/** Turns the bytes of a file or of standard input into text. Every command decodes its input here. */
import { readFileSync } from "node:fs";
import { TextDecoder } from "node:util";
import { fail, formatFileError } from "./run.ts";

/** The path that stands for standard input. */
export const STDIN = "-";

export const formatInputName = (path: string): string => (path === STDIN ? "standard input" : path);

/** Windows PowerShell's `>` writes UTF-16. */
const BYTE_ORDER_MARKS: Readonly<Record<string, string>> = { fffe: "utf-16le", feff: "utf-16be" };

/**
 * Returns the decoder for an input that starts with `head`. It follows and removes a byte-order mark, and otherwise
 * reads UTF-8. Invalid bytes become U+FFFD, unless `fatal` makes them throw.
 */
export const createDecoder = (head: Buffer, { fatal = false } = {}): TextDecoder =>
  new TextDecoder(BYTE_ORDER_MARKS[head.toString("hex", 0, 2)] ?? "utf-8", { fatal });

/** Invalid bytes become U+FFFD. */
export const decodeText = (bytes: Buffer): string => createDecoder(bytes).decode(bytes);

/** Explains zero bytes in a decoded text. It follows the name of the input. */
export const NOT_TEXT: string =
  "has zero bytes, so it is a binary file, UTF-32, or UTF-16 without a byte-order mark. Save it as UTF-8 text";

/** Ends the command if a character would be lost. */
export function decodeOrFail(path: string, bytes: Buffer): string {
  const text = decodeText(bytes);
  if (text.includes("\0")) {
    fail(`${formatInputName(path)} ${NOT_TEXT}`);
  }

  try {
    return createDecoder(bytes, { fatal: true }).decode(bytes);
  } catch {
    const line = 1 + text.split(/\r\n?|\n/).findIndex((line) => line.includes("\ufffd"));
    return fail(
      `${formatInputName(path)}, line ${line}: a character is not valid UTF-8. The encoding may be Windows-1252. Save the file as UTF-8`,
    );
  }
}

/** Ends the command if the input cannot be read. */
export function readBytes(path: string): Buffer {
  try {
    return readFileSync(path === STDIN ? 0 : path);
  } catch (error) {
    return fail(formatFileError(formatInputName(path), error));
  }
}

/** Ends the command if the input cannot be read or decoded. */
export const readText = (path: string): string => decodeOrFail(path, readBytes(path));

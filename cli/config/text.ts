/** Reads a file that Wrangler or the bundler reads too. They support only UTF-8. */
import { statSync } from "node:fs";
import { fail } from "../terminal/run.ts";
import { createDecoder, decodeOrFail, readBytes } from "../terminal/text.ts";
import { isFile } from "./manifest.ts";

/**
 * The maximum file size. 64 rules with the longest allowed IP address lists, one address per line, take 7 MB.
 */
const MAX_FILE_MB = 8;

/** Exits with a one-line error if the file cannot be read. Strips a byte order mark. */
export function readUtf8(file: string): string {
  const mb = isFile(file) ? Math.ceil(statSync(file).size / 2 ** 20) : 0;
  if (mb > MAX_FILE_MB) {
    fail(`${file}: the file has ${mb} MB, and the maximum is ${MAX_FILE_MB} MB`);
  }

  const bytes = readBytes(file);
  const text = decodeOrFail(file, bytes);
  return createDecoder(bytes).encoding === "utf-8"
    ? text
    : fail(`${file}: the file is encoded as UTF-16. Save it as UTF-8`);
}

/**
 * Typographic spaces and quotes, as pasted from word processors and web pages. Neither JSON nor TOML accepts
 * them as syntax.
 */
const LOOKALIKE = /[\u00a0\u2000-\u200f\u2018-\u201f\u2028-\u202f\u205f-\u2060\u3000\ufeff]/u;

/** Returns a hint if a line with a syntax error contains a lookalike character, or else an empty string. */
export function formatLookalikeHint(text: string, line: number): string {
  const [found] = LOOKALIKE.exec(text.split(/\r\n|\r|\n/)[line - 1] ?? "") ?? [];
  const code = found?.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  return code === undefined
    ? ""
    : `. The line contains U+${code}, which only looks like a plain space or quote`;
}

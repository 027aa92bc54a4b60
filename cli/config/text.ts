/**
 * Reads a file as UTF-8, the only encoding that `wrangler` and the bundler support. For another encoding, the
 * error names that encoding.
 */
import { readFileSync, statSync } from "node:fs";
import { fail, formatFileError } from "../terminal/run.ts";

/**
 * The maximum file size. 64 rules with the longest allowed IP address lists, one address per line, take 7 MB.
 */
const MAX_FILE_MB = 8;

/** Exits with a one-line error if the file cannot be read. Strips a byte order mark. */
export function readUtf8(file: string): string {
  const bytes = readBytes(file);
  const wide = detectWideEncoding(bytes);
  if (wide !== undefined) {
    return fail(`${file}: the file is encoded as ${wide}. Save it as UTF-8`);
  }
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    const line = 1 + splitLines(bytes).findIndex((text) => !isUtf8(text));
    return fail(
      `${file}, line ${line}: a character is not valid UTF-8. The encoding may be Windows-1252. Save the file as UTF-8`,
    );
  }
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

function readBytes(file: string): Buffer {
  try {
    const { size } = statSync(file);
    const mb = Math.ceil(size / 2 ** 20);
    if (mb <= MAX_FILE_MB) {
      return readFileSync(file);
    }
    return fail(`${file}: the file has ${mb} MB, and the maximum is ${MAX_FILE_MB} MB`);
  } catch (error) {
    if (error instanceof Error && "code" in error) {
      fail(formatFileError(file, error));
    }
    throw error;
  }
}

/**
 * Detects UTF-16 and UTF-32 by the byte order mark, or by the zero bytes of the first characters, which are
 * assumed to be ASCII.
 */
function detectWideEncoding(bytes: Buffer): string | undefined {
  const start = [...bytes.subarray(0, 4)];
  const [first, second] = start;
  const hasBom = (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);
  const zeros = start.filter((byte) => byte === 0).length;
  if (zeros > (hasBom ? 1 : 2) || (first === 0 && second === 0)) {
    return "UTF-32";
  }
  return hasBom || zeros > 0 ? "UTF-16" : undefined;
}

const splitLines = (bytes: Buffer): readonly Buffer[] =>
  bytes
    .toString("latin1")
    .split("\n")
    .map((line) => Buffer.from(line, "latin1"));

function isUtf8(bytes: Buffer): boolean {
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}

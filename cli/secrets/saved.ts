/** Reads and extends `WORKER.secrets`, the user's copy of the values. */
import { randomBytes } from "node:crypto";
import { appendFileSync } from "node:fs";
import { isFile } from "../config/manifest.ts";
import { readUtf8 } from "../config/text.ts";
import { fail, getErrorMessage } from "../terminal/run.ts";

const ASSIGNMENT = /^\s*(?:export\s+)?\w+\s*=(.*)$/;
/** Parsers of `.env` files disagree on escapes and on a `#` inside a word, so these patterns match neither. */
const QUOTED_VALUE = /^\s*(?:'([^']*)'|"([^"\\]*)")\s*(?:#.*)?$/;
const BARE_VALUE = /^(?!\s*["'`])([^#]*)(?:\s#.*)?$/;

/** An empty value counts as missing. */
export function readOrGenerate(file: string, name: string): string {
  const text = isFile(file) ? readUtf8(file) : "";
  const saved = findValue(file, text, name);
  if (saved) {
    return saved;
  }
  const value = randomBytes(32).toString("hex");
  appendPrivately(file, `${text === "" || text.endsWith("\n") ? "" : "\n"}${name}=${value}\n`);
  return value;
}

/** Of several lines for one name, the last applies, as in Wrangler. */
function findValue(file: string, text: string, name: string): string | undefined {
  const lines = text.split(/\r\n?|\n/);
  const setsName = new RegExp(`^[^#=]*\\b${name}["']?\\s*[=:]`);
  const index = lines.map((line) => setsName.test(line)).lastIndexOf(true);
  if (index === -1) {
    return undefined;
  }
  const [, value] = ASSIGNMENT.exec(lines[index] ?? "") ?? [];
  const match = value === undefined ? null : (QUOTED_VALUE.exec(value) ?? BARE_VALUE.exec(value));
  if (match === null) {
    fail(`${file}, line ${index + 1}: cannot read the value. Write it as ${name}='VALUE'`);
  }
  return (match[1] ?? match[2])?.trim();
}

export function appendPrivately(file: string, text: string): void {
  try {
    appendFileSync(file, text, { mode: 0o600 });
  } catch (error) {
    fail(`cannot write ${file}: ${getErrorMessage(error)}`);
  }
}

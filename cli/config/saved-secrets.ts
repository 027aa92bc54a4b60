/** Reads and extends `WORKER.secrets`, the user's copy of the values. */
import { randomBytes } from "node:crypto";
import { appendFileSync } from "node:fs";
import { fail, getErrorMessage } from "../terminal/run.ts";
import { isFile } from "./manifest.ts";
import { readUtf8 } from "./text.ts";

const ASSIGNMENT = /^\s*(?:export\s+)?\w+\s*=(.*)$/;
/** Parsers of `.env` files disagree on escapes and on a `#` inside a word, so these patterns match neither. */
const QUOTED_VALUE = /^\s*(?:'([^']*)'|"([^"\\]*)")\s*(?:#.*)?$/;
const BARE_VALUE = /^(?!\s*["'`])([^#]*)(?:\s#.*)?$/;

/** An empty value counts as missing. */
export function readOrGenerate(file: string, name: string): string {
  const text = readSaved(file);
  const saved = findValue(file, text, name);
  if (saved) {
    return saved;
  }
  const value = randomBytes(32).toString("hex");
  appendLine(file, text, `${name}=${value}`);
  return value;
}

/** Returns false if the file has the secret already. The secrets of other namespaces stay, because older backups need them. */
export function saveDerivedSecret(file: string, secret: string, url: string): boolean {
  const text = readSaved(file);
  if (text.includes(secret)) {
    return false;
  }

  const origin = `# Derived by ${url}, and saved on ${new Date().toISOString().slice(0, 10)}.`;
  const advice = "# To import an export into a new namespace, set KEY_SECRET to this value there.";
  appendLine(file, text, `${origin}\n${advice}\nDERIVED_SECRET=${secret}`);
  return true;
}

const readSaved = (file: string): string => (isFile(file) ? readUtf8(file) : "");

const appendLine = (file: string, text: string, line: string): void =>
  appendPrivately(file, `${text === "" || text.endsWith("\n") ? "" : "\n"}${line}\n`);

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

/** Reads access logs of any kind, size and number as one stream of requests. */
import { statSync } from "node:fs";
import { fail, fileProblem } from "../cli/cli.ts";
import { RECORD_CHARS_MAX } from "./bounds.ts";
import type { LogEntry } from "./entry.ts";
import type { Field } from "./field-names.ts";
import type { Parsed } from "./line-kind.ts";
import { LineReader } from "./line-reader.ts";
import { ProxyWatch } from "./proxies.ts";
import { Senders } from "./senders.ts";
import { bytesOf, nameOf, STDIN } from "./source.ts";
import { splitter } from "./split.ts";
import type { FileSummary, LogSummary } from "./summary.ts";
import { Tally } from "./tally.ts";
import { textOf } from "./text.ts";
import { type FieldWish, fieldsOf } from "./wish.ts";

/**
 * Hands every request of the logs to `use`, file after file, each in its own order, and tells `progress` how many
 * lines were read. Where `use` returns a promise, reading waits for it. Ends the command when a file cannot be read to
 * its end, and when no file holds a request.
 */
export async function readLogs(
  paths: readonly string[],
  wish: FieldWish,
  use: (entry: LogEntry) => void | Promise<void>,
  progress: (lines: number) => void = () => {},
): Promise<LogSummary> {
  const fields = fieldsOf(wish);
  // A typing error in the last name shall not end the command after an hour.
  for (const path of paths) if (path !== STDIN) requireFile(path);
  const files: FileSummary[] = [];
  let lines = 0;
  for (const path of paths) {
    const file = await readFile(path, fields, new Senders(wish.proxies), use, (inFile) =>
      progress(lines + inFile),
    );
    lines += file.lines;
    files.push(file);
  }
  if (files.every(({ parsed }) => parsed === 0)) fail(files.map(whyNone).join("; "));
  return { files };
}

/** The kind of a file without a line. */
const EMPTY = "empty";

function requireFile(path: string): void {
  try {
    if (statSync(path).isDirectory()) throw Object.assign(new Error(), { code: "EISDIR" });
  } catch (error) {
    fail(fileProblem(path, error));
  }
}

async function readFile(
  path: string,
  fields: Readonly<Partial<Record<Field, string>>>,
  senders: Senders,
  use: (entry: LogEntry) => void | Promise<void>,
  progress: (lines: number) => void,
): Promise<FileSummary> {
  const reader = new LineReader(fields);
  const tally = new Tally();
  const proxies = new ProxyWatch();
  let entries: LogEntry[] = [];
  let lastLine = 0;
  const sort = (parsed: Parsed, line: string, lineNumber: number): void => {
    if (typeof parsed === "string") {
      tally.leave(parsed, line, lineNumber);
      return;
    }
    tally.parsed++;
    entries.push(parsed);
  };
  const lines = splitter((line, lineNumber, isRecord) => {
    lastLine = lineNumber;
    if (line === undefined) tally.leave(`longer than ${RECORD_CHARS_MAX} characters`, "", lineNumber);
    if (line === undefined || !/\S/.test(line)) return;
    const parsed = isRecord ? reader.readRecord(line) : reader.read(line);
    if (parsed === undefined) return;
    if (Array.isArray(parsed)) for (const one of parsed as readonly Parsed[]) sort(one, line, lineNumber);
    else sort(parsed as Parsed, line, lineNumber);
  });
  const handOver = async (isLast: boolean): Promise<void> => {
    const ready = senders.take(entries, isLast);
    entries = [];
    for (const entry of ready) {
      proxies.see(entry);
      const done = use(entry);
      if (done !== undefined) await done;
    }
    progress(tally.parsed + tally.leftOut);
  };
  for await (const text of textOf(bytesOf(path, () => `line ${lastLine}`))) {
    lines.take(text);
    await handOver(false);
  }
  lines.end();
  await handOver(true);
  return {
    path,
    kind: reader.kind ?? (lastLine === 0 ? EMPTY : "unknown"),
    lines: tally.parsed + tally.leftOut,
    parsed: tally.parsed,
    leftOut: tally.leftOut,
    reasons: tally.reasons,
    warnings: [...senders.warnings(), ...proxies.warnings()],
  };
}

function whyNone({ path, kind, lines, reasons }: FileSummary): string {
  const [reason] = reasons;
  const [first] = reason?.shown ?? [];
  if (reason === undefined || first === undefined) {
    return `${nameOf(path)} ${kind === EMPTY ? "is empty" : "has a header and no requests"}`;
  }
  return `${nameOf(path)} has no usable line among ${lines}; line ${first.lineNumber}: ${reason.problem}: ${first.text}`;
}

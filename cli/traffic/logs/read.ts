/** Reads any number of access logs, of any format and size, as one stream of requests. */
import { statSync } from "node:fs";
import { fail, formatFileError } from "../../terminal/run.ts";
import { formatInputName, NOT_TEXT, STDIN } from "../../terminal/text.ts";
import { RECORD_CHARS_MAX } from "./bounds.ts";
import type { LogEntry } from "./entry.ts";
import { ClientResolver } from "./fields/client-resolver.ts";
import { DateOrderResolver } from "./fields/date-order.ts";
import type { Field } from "./fields/field-names.ts";
import { type FieldOptions, resolveFieldOverrides } from "./fields/field-options.ts";
import { MaskDetector } from "./fields/masking.ts";
import { ProxyDetector } from "./fields/proxies.ts";
import { GRAPHQL_FORMAT } from "./formats/json-formats.ts";
import type { ParseResult } from "./formats/line-format.ts";
import { readLogText } from "./input/source.ts";
import { createSplitter } from "./input/split.ts";
import { LineReader } from "./line-reader.ts";
import type { FileSummary, LogSummary } from "./summary.ts";
import { LineTally } from "./tally.ts";

/**
 * Calls `onEntry` for every request, file by file and in file order. If `onEntry` returns a promise, reading
 * waits for it. Reports the number of lines read to `onProgress`. Exits if a file cannot be read to its end,
 * or if no file holds a request.
 */
export async function readLogs(
  paths: readonly string[],
  options: FieldOptions,
  onEntry: (entry: LogEntry) => void | Promise<void>,
  onProgress: (lines: number) => void = () => {},
): Promise<LogSummary> {
  const fields = resolveFieldOverrides(options);
  // Check all paths first, so that a typo in the last one does not fail the command an hour later.
  for (const path of paths) {
    if (path !== STDIN) {
      requireFile(path);
    }
  }
  const files: FileSummary[] = [];
  let lines = 0;
  for (const path of paths) {
    const file = await readFile(path, fields, new ClientResolver(options.proxies), onEntry, (inFile) =>
      onProgress(lines + inFile),
    );
    lines += file.lines;
    files.push(file);
  }
  if (files.every(({ parsed }) => parsed === 0)) {
    fail(files.map(explainNoRequests).join("; "));
  }
  return { files };
}

/** The format name reported for a file without lines. */
const EMPTY = "empty";

/** @param sampleInterval the highest one in the log, or 0 if it states none */
function describeSampling(format: string | undefined, sampleInterval: number): readonly string[] {
  if (sampleInterval > 1) {
    return [
      `The log has only a sample of the requests, because sampleInterval is up to ${sampleInterval}. Clients sent more than it shows.`,
    ];
  }
  return format === GRAPHQL_FORMAT && sampleInterval === 0
    ? [
        "Cloudflare's GraphQL API returns only a sample of a busy site's requests. Add sampleInterval to the query, to find out whether this is one.",
      ]
    : [];
}

function requireFile(path: string): void {
  try {
    if (statSync(path).isDirectory()) {
      throw Object.assign(new Error(), { code: "EISDIR" });
    }
  } catch (error) {
    fail(formatFileError(path, error));
  }
}

async function readFile(
  path: string,
  fields: Readonly<Partial<Record<Field, string>>>,
  clientResolver: ClientResolver,
  onEntry: (entry: LogEntry) => void | Promise<void>,
  onProgress: (lines: number) => void,
): Promise<FileSummary> {
  const reader = new LineReader(fields);
  const tally = new LineTally();
  const proxies = new ProxyDetector();
  const masks = new MaskDetector();
  const dates = new DateOrderResolver(path);
  let entries: LogEntry[] = [];
  let sampleInterval = 0;
  let lastLine = 0;
  const collect = (parsed: ParseResult, line: string, lineNumber: number): void => {
    if (typeof parsed === "string") {
      tally.recordSkipped(parsed, line, lineNumber);
      return;
    }
    if (dates.hold(parsed, line, lineNumber)) {
      return;
    }
    tally.parsed++;
    sampleInterval = Math.max(sampleInterval, parsed.sampleInterval ?? 0);
    entries.push(masks.normalize(parsed));
  };
  const lineSplitter = createSplitter((line, lineNumber, isRecord) => {
    lastLine = lineNumber;
    if (line === undefined) {
      tally.recordSkipped(`longer than ${RECORD_CHARS_MAX} characters`, "", lineNumber);
    }
    if (line === undefined || !/\S/.test(line)) {
      return;
    }
    const parsed = isRecord ? reader.readRecord(line) : reader.read(line);
    if (parsed === undefined) {
      return;
    }
    if (typeof parsed !== "string") {
      tally.checkEncoding(line, lineNumber);
    }
    if (Array.isArray(parsed)) {
      for (const result of parsed as readonly ParseResult[]) {
        collect(result, line, lineNumber);
      }
    } else {
      collect(parsed as ParseResult, line, lineNumber);
    }
  });
  const emit = async (isLast: boolean): Promise<void> => {
    const ready = clientResolver.push(entries, isLast);
    entries = [];
    for (const entry of ready) {
      proxies.record(entry);
      masks.record(entry);
      const done = onEntry(entry);
      if (done !== undefined) {
        await done;
      }
    }
    onProgress(tally.parsed + tally.leftOut);
  };
  const flush = async (isLast: boolean): Promise<void> => {
    for (const batch of dates.release(isLast)) {
      for (const line of batch) {
        collect(...line);
      }
      await emit(false);
    }
    await emit(isLast);
  };

  try {
    for await (const text of readLogText(path, () => `line ${lastLine}`)) {
      lineSplitter.push(text);
      await flush(false);
    }
    lineSplitter.end();
    await flush(true);
  } finally {
    dates.close();
  }

  const maskWarning = masks.getWarning();
  return {
    path,
    kind: reader.format ?? (lastLine === 0 ? EMPTY : "unknown"),
    lines: tally.parsed + tally.leftOut,
    parsed: tally.parsed,
    leftOut: tally.leftOut,
    reasons: tally.reasons,
    warnings: [
      ...tally.getWarnings(),
      ...clientResolver.getWarnings(),
      ...proxies.getWarnings(),
      ...describeSampling(reader.format, sampleInterval),
      ...(maskWarning === undefined ? [] : [maskWarning]),
    ],
    masked: maskWarning !== undefined,
    ...(sampleInterval > 1 && { sampleInterval }),
  };
}

function explainNoRequests({ path, kind, lines, reasons }: FileSummary): string {
  const [reason] = reasons;
  const [first] = reason?.shown ?? [];
  if (reason === undefined || first === undefined) {
    return `${formatInputName(path)} ${kind === EMPTY ? "is empty" : "has a header but no requests"}`;
  }
  if (first.text.includes("\\x00")) {
    return `${formatInputName(path)} ${NOT_TEXT}`;
  }
  return `${formatInputName(path)} has no usable lines (${lines} skipped); line ${first.lineNumber}: ${reason.problem}: ${first.text}`;
}

/**
 * Parses JSON log records. A record is a request, an envelope around a log line of another format, or a list
 * of such records.
 */

import { DuplicateFilter } from "../duplicates.ts";
import type { Field } from "../fields/field-names.ts";
import { FieldExtractor } from "../fields/fields.ts";
import { buildLogEntry, NO_VISITOR } from "../record.ts";
import { readGraphqlResponse } from "./graphql.ts";
import { detectJsonFormat, GRAPHQL_FORMAT } from "./json-formats.ts";
import type { ParseResult } from "./line-format.ts";

type Json = Readonly<Record<string, unknown>>;

/** Docker, Beats, Google Cloud, journald and Loki put the server's log line in one of these fields. */
const EMBEDDED_LINE_FIELDS = ["log", "message", "textPayload", "MESSAGE", "line"] as const;
/** The maximum depth at which a list of records is searched for. */
const LIST_DEPTH_MAX = 3;

export class JsonRecordParser {
  readonly #fields: FieldExtractor;
  readonly #readLine: (line: string) => ParseResult;
  readonly #duplicates = new DuplicateFilter();
  #format: string | undefined;

  /** `readLine` parses log lines that are embedded in records. */
  constructor(overrides: Readonly<Partial<Record<Field, string>>>, readLine: (line: string) => ParseResult) {
    this.#fields = new FieldExtractor(overrides);
    this.#readLine = readLine;
  }

  /** The name of the detected format. */
  get format(): string {
    return this.#format ?? "JSON";
  }

  read(text: string): ParseResult | readonly ParseResult[] {
    const record = parseLenientJson(text);
    if (record === undefined) {
      return "invalid JSON";
    }
    return isObject(record) ? this.#readRecord(record) : "JSON that is not an object";
  }

  /** Parses a single record, without searching it for a list of records. */
  readObject(record: Json): ParseResult {
    const skipReason = this.#duplicates.getSkipReason(record);
    if (skipReason !== undefined) {
      return skipReason;
    }
    this.#fields.load(record);
    const parsed = buildLogEntry(this.#fields);
    if (typeof parsed !== "string") {
      this.#format ??= detectJsonFormat(record)?.name ?? "JSON";
      return parsed;
    }
    for (const name of EMBEDDED_LINE_FIELDS) {
      const line = record[name];
      if (typeof line !== "string" || line.length < 10) {
        continue;
      }
      const embedded = this.#readLine(line.trimEnd());
      if (typeof embedded !== "string") {
        return embedded;
      }
    }
    const format = detectJsonFormat(record);
    return format?.refusal === undefined ? parsed : `${format.name}: ${format.refusal}`;
  }

  /** @param listDepth the number of lists that enclose the record */
  #readRecord(record: Json, listDepth = 0): ParseResult | readonly ParseResult[] {
    const parsed = this.readObject(record);
    if (typeof parsed !== "string") {
      return parsed;
    }

    const readItem = (item: unknown): ParseResult | readonly ParseResult[] =>
      isObject(item) ? this.#readRecord(item, listDepth + 1) : "a list item that is not an object";
    const response = listDepth === 0 ? readGraphqlResponse(record) : undefined;
    if (response !== undefined) {
      return [...response.problems, ...response.rows.flatMap(readItem)];
    }

    // A list of zones from Cloudflare's GraphQL API has a list of records in each.
    const list = listDepth < 2 ? findRecordList(record, LIST_DEPTH_MAX) : undefined;
    if (list === undefined) {
      return parsed;
    }
    const results = list.flatMap(readItem);
    const isExplained = (result: ParseResult): boolean =>
      typeof result !== "string" || result.startsWith(GRAPHQL_FORMAT) || result.startsWith(NO_VISITOR);
    return results.some(isExplained) ? results : parsed;
  }
}

/**
 * Without `escape=json` in its log format, nginx writes escapes such as `\x22`. They are invalid JSON, so
 * they are converted.
 */
function parseLenientJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    if (!text.includes("\\x")) {
      return undefined;
    }
  }
  const repaired = text.replace(/(?:\\x[\dA-Fa-f]{2})+|\\\\/g, (part) =>
    part === "\\\\"
      ? part
      : JSON.stringify(Buffer.from(part.replaceAll("\\x", ""), "hex").toString()).slice(1, -1),
  );
  try {
    return JSON.parse(repaired);
  } catch {
    return undefined;
  }
}

const isObject = (value: unknown): value is Json =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** Finds the list of records in `{"logs": […]}` or `{"result": {"events": {"events": […]}}}`. */
function findRecordList(record: Json, depth: number): readonly unknown[] | undefined {
  const values = Object.values(record);
  const list = values.find((value): value is unknown[] => Array.isArray(value) && isObject(value[0]));
  if (list !== undefined || depth === 0) {
    return list;
  }
  for (const value of values) {
    const inner = isObject(value) ? findRecordList(value, depth - 1) : undefined;
    if (inner !== undefined) {
      return inner;
    }
  }
  return undefined;
}

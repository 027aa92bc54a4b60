/**
 * Parses the lines of one log in any supported format. The format is detected per line, so a file may mix
 * formats. The format that matched last is tried first.
 */

import { LINE_CHARS_MAX, TITLE_LINES_MAX } from "./bounds.ts";
import type { Field } from "./fields/field-names.ts";
import { FieldExtractor } from "./fields/fields.ts";
import { createBalancerFormats } from "./formats/balancer-lines.ts";
import { createCommonLogFormat } from "./formats/common-lines.ts";
import { JsonRecordParser } from "./formats/json-records.ts";
import { type LineFormat, type ParseResult, parseClientPosition } from "./formats/line-format.ts";
import { TableParser } from "./formats/table.ts";
import { describeUnsupportedFormat } from "./formats/unsupported-formats.ts";
import { unwrap } from "./formats/wrappers.ts";
import { copyString } from "./memo.ts";

/** The maximum number of nested wrappers, such as syslog around Docker around a log line. */
const WRAPPERS_MAX = 3;
const NO_FIELD_NAMES =
  "this format has no field names: --client accepts only first or last, and --fields does not apply";
const CADDY_CONSOLE = /^(\S+ \S+)\t[A-Z]+\t(http\.log\.access\S*)\t[^{]*(\{.*\})$/;

export class LineReader {
  readonly #overrides: Readonly<Partial<Record<Field, string>>>;
  readonly #formats: LineFormat[];
  readonly #records: JsonRecordParser;
  #table: TableParser | undefined;
  /** The number of lines read. A table header is only looked for in the first lines. */
  #lineCount = 0;
  #formatName: string | undefined;
  #depth = 0;

  /** `overrides` maps a field to its name in the log. */
  constructor(overrides: Readonly<Partial<Record<Field, string>>> = {}) {
    this.#overrides = overrides;
    const position = overrides.client === undefined ? undefined : parseClientPosition(overrides.client);
    const hasNames = Object.entries(overrides).some(
      ([field]) => field !== "client" || position === undefined,
    );
    this.#formats = [createCommonLogFormat(position), ...createBalancerFormats(position)].map((format) =>
      hasNames ? { ...format, read: (line) => format.read(line) && NO_FIELD_NAMES } : format,
    );
    this.#records = new JsonRecordParser(overrides, (line) => this.#readText(line));
  }

  /** The name of the format of the first request. */
  get format(): string | undefined {
    return this.#formatName;
  }

  /** Returns `undefined` for a line that is not expected to hold a request, such as a header. */
  read(line: string): ParseResult | readonly ParseResult[] | undefined {
    this.#lineCount++;
    const first = line.charCodeAt(0);
    // "{"
    if (first === 0x7b) {
      return this.readRecord(line);
    }
    // "#" starts a comment in W3C logs.
    if (first === 0x23) {
      return this.#readComment(line);
    }
    if (line.length > LINE_CHARS_MAX) {
      return `longer than ${LINE_CHARS_MAX} characters`;
    }
    if (this.#table !== undefined) {
      return this.#readRow(line, this.#table);
    }
    const parsed = this.#readText(line);
    if (typeof parsed !== "string" || this.#formatName !== undefined || this.#lineCount > TITLE_LINES_MAX) {
      return parsed;
    }
    if (/^sep=.$/i.test(line)) {
      return undefined;
    }
    this.#table = TableParser.fromHeader(line, new FieldExtractor(this.#overrides));
    return this.#table === undefined ? parsed : undefined;
  }

  /** Parses a complete JSON record. */
  readRecord(text: string): ParseResult | readonly ParseResult[] {
    const parsed = this.#records.read(text);
    if (typeof parsed !== "string") {
      this.#formatName ??= this.#records.format;
    }
    return parsed;
  }

  #readComment(line: string): ParseResult | undefined {
    if (!/^#[A-Z][\w-]*:/.test(line)) {
      return "a comment";
    }
    // A restarted server writes its header again, possibly with different fields.
    if (line.startsWith("#Fields:")) {
      this.#table = TableParser.fromHeader(line, new FieldExtractor(this.#overrides));
    }
    return undefined;
  }

  #readRow(line: string, table: TableParser): ParseResult | undefined {
    if (line === table.header) {
      return undefined;
    }
    const parsed = table.read(copyString(line));
    if (typeof parsed !== "string") {
      this.#formatName ??= table.name;
    }
    return parsed;
  }

  #readText(line: string): ParseResult {
    let problem: string | undefined;
    for (let index = 0; index < this.#formats.length; index++) {
      const format = this.#formats[index] as LineFormat;
      const parsed = format.read(line);
      if (parsed === undefined) {
        continue;
      }
      if (typeof parsed === "string") {
        problem ??= parsed;
        continue;
      }
      this.#formatName ??= format.name;
      if (index > 0) {
        this.#formats.unshift(...this.#formats.splice(index, 1));
      }
      return parsed;
    }
    const unwrapped = this.#depth < WRAPPERS_MAX ? this.#readWrapped(line) : undefined;
    if (unwrapped !== undefined && typeof unwrapped !== "string") {
      return unwrapped;
    }
    return problem ?? unwrapped ?? describeUnsupportedFormat(line) ?? "not a known log format or JSON";
  }

  #readWrapped(line: string): ParseResult | undefined {
    const caddy = CADDY_CONSOLE.exec(line);
    if (caddy !== null) {
      const [, time = "", logger, fields = ""] = caddy;
      return this.#readInner(`{"ts":${JSON.stringify(time)},"logger":"${logger}",${fields.slice(1)}`);
    }
    const inner = unwrap(line);
    if (inner === undefined) {
      return undefined;
    }
    const parsed = this.#readInner(inner.line);
    return typeof parsed === "string" || inner.pop === undefined ? parsed : { ...parsed, pop: inner.pop };
  }

  #readInner(line: string): ParseResult {
    this.#depth++;
    try {
      if (!line.startsWith("{")) {
        return this.#readText(line);
      }
      const parsed = this.readRecord(line);
      return Array.isArray(parsed) ? "a list of records within a line" : (parsed as ParseResult);
    } finally {
      this.#depth--;
    }
  }
}

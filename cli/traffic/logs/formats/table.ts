/**
 * Parses tabular logs. These are CSV with a header and any common separator, as Logpush, databases and
 * spreadsheets write it, and the W3C extended format of IIS and CloudFront, whose header is a comment.
 */
import type { FieldExtractor, FieldNode } from "../fields/fields.ts";
import { buildLogEntry } from "../record.ts";
import type { ParseResult } from "./line-format.ts";

const SEPARATORS = [",", ";", "\t", "|"] as const;
const W3C = "#Fields:";

interface TableLayout {
  readonly name: string;
  readonly columns: readonly string[];
  /** Splits a row into cells. Returns `undefined` if the row has an unterminated quote. */
  readonly split: (row: string) => readonly string[] | undefined;
}

export class TableParser {
  readonly name: string;
  /** The header line, which recurs in concatenated files. */
  readonly header: string;
  readonly #fields: FieldExtractor;
  readonly #columns: readonly FieldNode[];
  readonly #split: TableLayout["split"];

  private constructor(header: string, layout: TableLayout, fields: FieldExtractor) {
    this.header = header;
    this.name = layout.name;
    this.#fields = fields;
    this.#columns = layout.columns.map((column) => fields.resolveColumn(column));
    this.#split = layout.split;
  }

  /**
   * Creates a parser for the rows below this header. Returns `undefined` if the line is not a log's header.
   */
  static fromHeader(line: string, fields: FieldExtractor): TableParser | undefined {
    const layout = line.startsWith(W3C) ? parseW3cHeader(line) : parseCsvHeader(line, fields);
    return layout && new TableParser(line, layout, fields);
  }

  read(row: string): ParseResult {
    const cells = this.#split(row);
    if (cells === undefined) {
      return "an unterminated quote";
    }
    // With an extra or a missing separator, all later values would land in the wrong columns.
    if (
      cells.length < this.#columns.length ||
      cells.slice(this.#columns.length).some((cell) => cell !== "")
    ) {
      return "a different number of columns than the header";
    }
    this.#fields.clear();
    for (const [index, name] of this.#columns.entries()) {
      const cell = cells[index]?.trim();
      if (cell !== undefined && cell !== "" && cell !== "-") {
        this.#fields.set(name, cell);
      }
    }
    return buildLogEntry(this.#fields);
  }
}

/** A line is a header if it names both a time column and a client column. */
function parseCsvHeader(line: string, fields: FieldExtractor): TableLayout | undefined {
  for (const separator of SEPARATORS) {
    const columns = splitRow(line, separator)?.map((column) => column.trim()) ?? [];
    if (
      columns.length < 3 ||
      !columns.every((column) => /^[@$\p{L}][^:{}"]*$/u.test(column) || column === "")
    ) {
      continue;
    }
    fields.clear();
    for (const column of columns) {
      fields.set(fields.resolveColumn(column), column);
    }
    if (fields.getFirst("time") === undefined || fields.getFirst("client") === undefined) {
      continue;
    }
    return { name: "CSV", columns, split: (row) => splitRow(row, separator) };
  }
  return undefined;
}

/**
 * IIS separates columns with spaces, and writes "+" for spaces within values. CloudFront uses tabs and
 * percent-encoding.
 */
function parseW3cHeader(line: string): TableLayout {
  const columns = line.slice(W3C.length).trim().split(/\s+/);
  const isText = columns.map((column) => /^cs\((?:User-Agent|Referer|Cookie)\)$/i.test(column));
  const name = `W3C extended format (${columns.includes("x-edge-location") ? "CloudFront" : "IIS"})`;
  return {
    name,
    columns,
    split(row) {
      const isTabbed = row.includes("\t");
      const clean = isTabbed ? tryDecode : (cell: string) => cell.replaceAll("+", " ");
      return row.split(isTabbed ? "\t" : " ").map((cell, index) => (isText[index] ? clean(cell) : cell));
    },
  };
}

/** Splits a CSV row (RFC 4180) into cells. A quoted cell may contain separators and doubled quotes. */
export function splitRow(row: string, separator: string): readonly string[] | undefined {
  if (!row.includes('"')) {
    return row.split(separator);
  }
  const cells: string[] = [];
  for (let at = 0; at <= row.length;) {
    // Hand-typed tables often have a space after the separator.
    while (row[at] === " ") {
      at++;
    }
    let end = row.indexOf(separator, at);
    if (row[at] === '"') {
      end = findClosingQuote(row, at + 1);
      if (end < 0) {
        return undefined;
      }
      cells.push(row.slice(at + 1, end).replaceAll('""', '"'));
      end++;
      if (end < row.length && !row.startsWith(separator, end)) {
        return undefined;
      }
    } else {
      if (end < 0) {
        end = row.length;
      }
      cells.push(row.slice(at, end));
    }
    at = end + 1;
  }
  return cells;
}

function findClosingQuote(row: string, from: number): number {
  let end = row.indexOf('"', from);
  while (end >= 0 && row[end + 1] === '"') {
    end = row.indexOf('"', end + 2);
  }
  return end;
}

/** CloudFront percent-encodes values again, even if the client had already encoded them. */
function tryDecode(cell: string): string {
  try {
    return decodeURIComponent(cell);
  } catch {
    return cell;
  }
}

/** The rows of a list that another tool or a person has written. */
import { quote } from "../../../shared/quote.ts";
import { resemblesAddress, unwrapAddress } from "../../../shared/request/address-spelling.ts";
import { looksLikeRequestKey } from "../../../shared/request/key-text.ts";
import {
  type Columns,
  describeColumn,
  type Field,
  isAddressName,
  isKeyName,
  refuseUnknownColumns,
} from "./columns.ts";

export interface Row {
  /** The line of a text file, or the position in a JSON list. Both count from 1. */
  readonly number: number;
  /** A field whose column exists is present, even if it is empty. */
  readonly fields: Readonly<Partial<Record<Exclude<Field, "reason">, string>>>;
  /** The cell in the column `reason`. It is free text, so it never keeps the row from being imported. */
  readonly reason?: string | undefined;
  /** Why the row cannot be imported, if that is already known. */
  readonly problem?: string | undefined;
}

export interface Table {
  readonly unit: "line" | "item";
  readonly rows: readonly Row[];
  /** True if a comma in a number may be a decimal separator. */
  readonly hasDecimalComma: boolean;
  /** Describes each part of the file that is not used. */
  readonly notes: readonly string[];
}

/** The cells of a row, before they have a meaning. */
export interface Cells {
  readonly number: number;
  readonly cells: readonly string[];
  /** Why the row cannot be imported, if that is already known. */
  readonly problem?: string;
}

/** True for an IP address or a range, even if the Worker will refuse its spelling. */
export const isAddress = (text: string): boolean =>
  resemblesAddress(text) || unwrapAddress(text, 0) !== undefined;

/** A firewall's export may list trusted clients next to banned ones. */
const ALLOWED = /^(?:allow(?:ed|list)?|whitelist(?:ed)?)$/i;
/** A spreadsheet labels the sum of its rows like this. */
const SUMMARY_LABEL = /^(?:grand |sub-?)?(?:totals?|sum)(?::?$|:? [\d(])/i;

/**
 * Gives the cells their meaning. Throws `FileProblem` if a column has none.
 * @param names the header. It is empty if the file has none.
 */
export function readRows(
  names: readonly string[],
  columns: Columns,
  records: readonly Cells[],
): Pick<Table, "rows" | "notes"> {
  const keyColumn = columns.fields.get("key") as number;
  const keyName = names[keyColumn] ?? "";
  const addresses = records.filter(({ cells }) => isAddress(cells[keyColumn] ?? "")).length;
  const expectsAddresses = isKeyName(keyName) ? isAddressName(keyName) : 2 * addresses >= records.length;

  // A column with a name counts even if it is empty. Otherwise a list of limits that are not filled in would ban its clients.
  const used = [...columns.fields.values()];
  const findExample = (column: number): string | undefined =>
    records.find(({ cells }) => cells[column])?.cells[column];
  const unread = Array.from({ length: names.length || countColumns(records) }, (_, column) => column).filter(
    (column) => !used.includes(column) && (names[column] || findExample(column)),
  );
  const unknown = unread.filter((column) => !columns.ignored.has(column));
  refuseUnknownColumns(names, new Map(unknown.map((column) => [column, findExample(column)])));

  const findProblem = (key: string, cells: readonly string[]): string | undefined => {
    const allowed = unread.map((column) => cells[column] ?? "").find((cell) => ALLOWED.test(cell));
    if (allowed !== undefined) {
      return `is marked ${quote(allowed)}, so it is not banned`;
    }
    if (unread.some((column) => !names[column] && isOnlyAddress(cells[column] ?? ""))) {
      return "has several IP addresses. Put each one on its own line";
    }
    if (cells.some((cell) => cell.split("\n").slice(1).some(isAddress))) {
      return "has a quotation mark that encloses the following lines";
    }
    if (names.length > 0 && cells.slice(names.length).some(Boolean)) {
      return "has more cells than the header. Put quotation marks around a value that contains the separator";
    }
    if (hasTextAfterAddress(key)) {
      return "has text after the IP address. Put # before a comment";
    }
    if (isAddress(key) || hasPrefix(key)) {
      return undefined;
    }
    if (key === "") {
      return "has no key";
    }
    if (SUMMARY_LABEL.test(key)) {
      return `looks like a summary row. If it is a client, write ${quote(`key=${key}`)}`;
    }
    if (expectsAddresses) {
      return `expected an IP address, got ${quote(key)}. Put key= before a key of another kind`;
    }
    return names.length === 0 && /\s/.test(key)
      ? `${quote(key)} has a blank, so it may be a title. If it is a key, add the header row "key"`
      : undefined;
  };

  const rows = records.map(({ number, cells, problem }): Row => {
    const { reason, ...fields } = Object.fromEntries(
      [...columns.fields].map(([field, column]) => [field, cells[column] ?? ""]),
    );
    const key = removeComment(fields.key as string, names.length === 0);
    // The Worker would also ban the text with the port, as a key that code may pass.
    const address = expectsAddresses ? unwrapAddress(key, 128) : undefined;
    return {
      number,
      fields: { ...fields, key: address ?? key },
      reason: reason || undefined,
      problem: problem ?? findProblem(key, cells),
    };
  });

  const listed = unread.map((column) => describeColumn(names, column)).join(", ");
  return {
    rows,
    notes: listed ? [`Ignored the ${unread.length === 1 ? "column" : "columns"} ${listed}.`] : [],
  };
}

export const countColumns = (records: readonly Cells[]): number =>
  records.reduce((max, { cells }) => Math.max(max, cells.length), 0);

export const hasPrefix = (key: string): boolean => key.startsWith("key=") || looksLikeRequestKey(key);

const isOnlyAddress = (text: string): boolean => unwrapAddress(text, 0) !== undefined;

/** Such a text may be a column of its own, as in `203.0.113.9 OK`. The Worker explains a range with `to`. */
function hasTextAfterAddress(text: string): boolean {
  const [, first = ""] = /^(\S+)\s+(?!to\s)\p{L}/u.exec(text) ?? [];
  return isAddress(first);
}

/** Removes the comment after an IP address. Other keys need ` #` before a comment. */
export function removeComment(text: string, isPlainList: boolean): string {
  const [, first = "", rest = ""] = /^([^\s#;]+?)(\s*(?:#|\/\/).*|\s+(?:;\s*\p{L}|\().*)$/u.exec(text) ?? [];
  if (isAddress(first) && !isAddress(rest.replace(/^\s*;/, ""))) {
    return first;
  }
  return isPlainList ? text.replace(/\s+#.*/, "") : text;
}

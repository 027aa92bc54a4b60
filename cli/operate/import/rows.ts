/** The rows of a list that another tool or a person has written, and the meaning of its columns. */
import { quote } from "../../../shared/quote.ts";
import { resemblesAddress, unwrapAddress } from "../../../shared/request/address-spelling.ts";
import { looksLikeRequestKey } from "../../../shared/request/key-text.ts";

export type Field = "key" | "rule" | "until" | "limit" | "who";

export interface Row {
  /** The line of a text file, or the position in a JSON list. Both count from 1. */
  readonly number: number;
  /** A field whose column exists is present, even if it is empty. */
  readonly fields: Readonly<Partial<Record<Field, string>>>;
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
}

/** The whole file is unusable. The message continues a sentence that begins with the file's name. */
export class FileProblem extends Error {}

/** Column names are compared in lower case, without blanks and punctuation. */
const ADDRESS_NAME =
  /^(?:client|source|src|remote|blocked|banned)?(?:ip(?:v[46])?(?:add?r(?:ess|esse)?)?|address|cidr)(?:e?s)?$/;
const FIELD_NAMES: Readonly<Record<Field, RegExp>> = {
  key: /^(?:(?:api)?key|value|(?:client|user|customer|account)(?:id|name)?)$/,
  rule: /^rule(?:name)?$/,
  until:
    /^(?:(?:banned|blocked|valid)?until|(?:expires|expiry|expiration|ends?)(?:at|on|date)?|for|duration)(?:utc)?$/,
  limit: /^(?:(?:rate)?limit|quota)$/,
  who: /^(?:who|author)$/,
};

const normalizeName = (name: string): string => name.toLowerCase().replace(/[^\p{L}\d]/gu, "");

export function getField(columnName: string): Field | undefined {
  const name = normalizeName(columnName);
  if (ADDRESS_NAME.test(name)) {
    return "key";
  }
  return (Object.keys(FIELD_NAMES) as Field[]).find((field) => FIELD_NAMES[field].test(name));
}

/** True for an IP address or a range, even if the Worker will refuse its spelling. */
export const isAddress = (text: string): boolean =>
  resemblesAddress(text) || unwrapAddress(text, 0) !== undefined;

export type Columns = ReadonlyMap<Field, number>;

/** Returns the position of each field's column. A column with exactly the field's name wins over its synonyms. */
export function findColumns(names: readonly string[]): Map<Field, number> {
  const columns = new Map<Field, number>();
  for (const field of Object.keys(FIELD_NAMES) as Field[]) {
    const matching = [...names.entries()].filter(([, name]) => getField(name) === field);
    const exact = matching.filter(([, name]) => normalizeName(name) === field);
    const [first, second] = exact.length > 0 ? exact : matching;
    if (first !== undefined && second !== undefined) {
      throw new FileProblem(
        `has the columns ${quote(first[1])} and ${quote(second[1])}, and either could be the ${field === "until" ? "end" : field}. Name only the right one "${field}"`,
      );
    }
    if (first !== undefined) {
      columns.set(field, first[0]);
    }
  }
  return columns;
}

/** A firewall's export may list trusted clients next to banned ones. */
const ALLOWED = /^(?:allow(?:ed|list)?|whitelist(?:ed)?)$/i;
/** A spreadsheet labels the sum of its rows like this. */
const SUMMARY_LABEL = /^(?:grand |sub-?)?(?:totals?|sum)(?::?$|:? [\d(])/i;
const ROW_NUMBER_NAME = /^(?:|id|no|nr|row|index|unnamed\d+)$/;

/**
 * Gives the cells their meaning.
 * @param names the header. It is empty if the file has none.
 */
export function readRows(
  names: readonly string[],
  columns: Columns,
  records: readonly Cells[],
): Pick<Table, "rows" | "notes"> {
  const keyColumn = columns.get("key") as number;
  const used = [...columns.values()];
  const keyName = names[keyColumn] ?? "";
  const addresses = records.filter(({ cells }) => isAddress(cells[keyColumn] ?? "")).length;
  const isMostlyAddresses = 2 * addresses >= records.length;
  const expectsAddresses =
    getField(keyName) === "key" ? ADDRESS_NAME.test(normalizeName(keyName)) : isMostlyAddresses;
  const width = records.reduce((max, { cells }) => Math.max(max, cells.length), 0);
  const ignored = Array.from({ length: width }, (_, column) => column).filter(
    (column) => !used.includes(column) && records.some(({ cells }) => cells[column]),
  );
  const describe = (column: number): string => (names[column] ? quote(names[column]) : `${column + 1}`);
  // A list of customers and their limits must never become a list of bans.
  const numeric = ignored.find(
    (column) =>
      !ROW_NUMBER_NAME.test(normalizeName(names[column] ?? "")) &&
      records.every(({ cells }) => /^[\d,. ']*$/.test(cells[column] ?? "")),
  );
  if (numeric !== undefined && !isMostlyAddresses && !columns.has("limit")) {
    throw new FileProblem(
      `has numbers in the column ${describe(numeric)}. Name that column "limit" to set overrides, or delete it to ban these clients`,
    );
  }

  const findProblem = (key: string, cells: readonly string[]): string | undefined => {
    const allowed = ignored.map((column) => cells[column] ?? "").find((cell) => ALLOWED.test(cell));
    if (allowed !== undefined) {
      return `is marked ${quote(allowed)}, so it is not banned`;
    }
    if (ignored.some((column) => !names[column] && isOnlyAddress(cells[column] ?? ""))) {
      return "has several IP addresses. Put each one on its own line";
    }
    if (cells.some((cell) => cell.split("\n").slice(1).some(isAddress))) {
      return "has a quotation mark that encloses the following lines";
    }
    // Further cells are harmless only after an IP address, which cannot contain the separator.
    const mayOverflow = names.length === 0 || (expectsAddresses && Math.max(...used) === keyColumn);
    if (!mayOverflow && cells.slice(names.length).some(Boolean)) {
      return "has more cells than the header. Put quotation marks around a value that contains the separator";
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

  const reasonColumn = names.findIndex((name) => normalizeName(name) === "reason");
  const rows = records.map(({ number, cells }): Row => {
    const fields = Object.fromEntries([...columns].map(([field, column]) => [field, cells[column] ?? ""]));
    const key = removeComment(fields.key as string, names.length === 0);
    // The Worker would also ban the text with the port, as a key that code may pass.
    const address = expectsAddresses ? unwrapAddress(key, 128) : undefined;
    const reason = cells[reasonColumn] || undefined;
    return { number, fields: { ...fields, key: address ?? key }, reason, problem: findProblem(key, cells) };
  });
  const unread = ignored.filter((column) => column !== reasonColumn);
  const noun = unread.length === 1 ? "column" : "columns";
  return {
    rows,
    notes: unread.length === 0 ? [] : [`Ignored the ${noun} ${unread.map(describe).join(", ")}.`],
  };
}

export const hasPrefix = (key: string): boolean => key.startsWith("key=") || looksLikeRequestKey(key);

const isOnlyAddress = (text: string): boolean => unwrapAddress(text, 0) !== undefined;

/** Removes the text after an IP address, unless that text continues a range or a list. Other keys need ` #` before a comment. */
function removeComment(text: string, isPlainList: boolean): string {
  const [, first = "", rest = ""] = /^([^\s#;]+?)(\s*(?:#|;|\/\/).*|\s+[\p{L}(].*)$/u.exec(text) ?? [];
  if (isAddress(first) && !isAddress(rest.replace(/^\s*(?:;|to\b)/, ""))) {
    return first;
  }
  return isPlainList ? text.replace(/\s+#.*/, "") : text;
}

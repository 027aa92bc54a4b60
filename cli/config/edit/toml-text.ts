/** Serializes values as TOML. */
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";

export const formatTomlKey = (key: string): string => (/^[\w-]+$/.test(key) ? key : formatTomlValue(key));

/** Formats a value on one line. */
export function formatTomlValue(value: unknown): string {
  if (Array.isArray(value)) {
    return `[${value.map(formatTomlValue).join(", ")}]`;
  }
  if (isTable(value)) {
    const items = Object.entries(value).map(
      ([key, item]) => `${formatTomlKey(key)} = ${formatTomlValue(item)}`,
    );
    return items.length === 0 ? "{}" : `{ ${items.join(", ")} }`;
  }
  // A JSON string is a valid TOML string, except that JSON leaves DEL (U+007F) unescaped.
  return JSON.stringify(value).replaceAll("\u007f", "\\u007f");
}

/** Formats a table with its header, or an array of tables. */
export function formatTomlBlock(at: readonly string[], value: unknown): string {
  if (Array.isArray(value)) {
    return value.map((item) => formatTable(`[[${formatHeader(at)}]]`, item)).join("\n\n");
  }
  return formatTable(`[${formatHeader(at)}]`, value);
}

const formatHeader = (at: readonly string[]): string => at.map(formatTomlKey).join(".");

const formatTable = (header: string, table: unknown): string =>
  [
    header,
    ...Object.entries(Object(table)).map(([key, item]) => `${formatTomlKey(key)} = ${formatTomlValue(item)}`),
  ].join("\n");

/** Generates the field table in docs/rules.md from the same descriptions as the JSON Schema. */
import { parse } from "smol-toml";
import { EXPECTED_VALUES, type Field, isTable } from "../../shared/rules/rule-schema.ts";
import { FIELDS } from "./fields.ts";

const BEGIN = "<!-- fields: written by `npm run schema` -->";
const END = "<!-- end of fields -->";
const TABLE_HEADER = "| field | what it says | such as | default |\n|---|---|---|---|";

/** Replaces the field table in the document. */
export function updateFieldDocs(document: string): string {
  const [before, rest] = document.split(BEGIN);
  const after = rest?.split(END)[1];
  if (before === undefined || after === undefined)
    throw new Error(`the document has no place for the fields, between ${BEGIN} and ${END}`);
  const rows = Object.keys(FIELDS).map((name) => formatFieldRow(name as Field));
  return `${before}${BEGIN}\n\n${[TABLE_HEADER, ...rows].join("\n")}\n\n${END}${after}`;
}

function formatFieldRow(name: Field): string {
  const { meaning, otherwise: defaultText } = FIELDS[name];
  const cells = [`\`${name}\``, meaning, formatExample(name), defaultText ?? "needed"];
  return `| ${cells.map(formatCell).join(" | ")} |`;
}

/** Matches a description that is only a list of enum values. */
const CHOICE = /^(?:"[\w-]+"|, | or )+$/;

/** Returns the field's enum values, or else one example value. The schema has the full range. */
function formatExample(name: Field): string {
  if (CHOICE.test(EXPECTED_VALUES[name])) return EXPECTED_VALUES[name];
  const value = name
    .split(".")
    .reduce<unknown>(
      (parent, key) => (isTable(parent) ? parent[key] : undefined),
      parse(FIELDS[name].example),
    );
  return `\`${formatToml(value)}\``;
}

/** Formats a value as single-line TOML. */
function formatToml(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(formatToml).join(", ")}]`;
  if (!isTable(value)) return JSON.stringify(value);
  const fields = Object.entries(value).map(
    ([key, item]) => `${/^[\w-]+$/.test(key) ? key : JSON.stringify(key)} = ${formatToml(item)}`,
  );
  return `{ ${fields.join(", ")} }`;
}

/** Matches text to display as code: spans in backticks, TOML tables and arrays, and quoted strings. */
const CODE = /`[^`]+`|\{ [^}]+ \}|\[[^\]]+\]|"[^"]*"/g;

/**
 * Formats text as a table cell. Rule syntax is displayed as code, and Markdown characters in the rest are
 * escaped.
 */
function formatCell(text: string): string {
  let [from, output] = [0, ""];
  for (const { 0: code, index } of text.matchAll(CODE)) {
    output += `${escapeMarkdown(text.slice(from, index))}\`${code.replaceAll("`", "").replaceAll("|", "\\|")}\``;
    from = index + code.length;
  }
  return output + escapeMarkdown(text.slice(from));
}

const escapeMarkdown = (text: string): string => text.replace(/[*_`|<~]/g, "\\$&");

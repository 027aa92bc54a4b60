/** Generates the section "Fields" of docs/reference/rules.md from the definitions of the fields. */
import { parse } from "smol-toml";
import * as v from "valibot";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { slugify } from "../markdown.ts";
import { FIELDS, type FieldDoc } from "../schema/fields.ts";

/** The heading of the section that says all that a field's remarks say. The page links to it instead of repeating them. */
const EXPLAINED_IN: Readonly<Record<string, string>> = {
  key: "Keys",
  exact: "Exact limits",
  algorithm: "Windows and algorithms",
  "cost.hold": "Costs from the response",
  block_for: "Bans",
  warn_at: "Quota warnings",
  warn_remaining: "Quota warnings",
};

/** The page shows the name as the key of a rule, so the field `name` gets no entry. */
export const formatFields = (): string =>
  FIELDS.filter(({ path }) => path !== "name")
    .map(formatField)
    .join("\n\n");

function formatField(doc: FieldDoc): string {
  const section = EXPLAINED_IN[doc.path];
  const remarks =
    section === undefined ? formatText(doc.remarks ?? "") : `See [${section}](#${slugify(section)}).`;
  const fallback = formatDefault(doc);
  const facts = [formatExample(doc)];
  if (fallback !== "") {
    facts.push(`Default: ${fallback}`.replace("Default: required", "Required"));
  }
  return [
    `${doc.path.includes(".") ? "####" : "###"} \`${doc.path}\``,
    `${formatText(doc.meaning)} ${remarks}`.trimEnd(),
    facts.map((fact) => `- ${formatText(fact)}`).join("\n"),
  ].join("\n\n");
}

/** Returns the `@default` text, or else the value that the validator fills in. An empty list or table is omitted. */
function formatDefault({ definition, defaultText }: FieldDoc): string {
  if (defaultText !== undefined) {
    return defaultText;
  }
  if (definition.type !== "optional") {
    return "required";
  }
  const value: unknown = v.getDefault(definition);
  if (value === undefined || (value instanceof Object && Object.keys(value).length === 0)) {
    return "";
  }
  return typeof value === "number" ? `${value}` : `\`${formatToml(value)}\``;
}

/** Matches a description that is only a list of enum values. */
const CHOICE = /^(?:"[\w-]+"|, | or )+$/;

/** Returns the field's enum values, or else one example value. The schema has the full range. */
function formatExample({ path, definition, example }: FieldDoc): string {
  if (CHOICE.test(definition.expected)) {
    return `Values: ${definition.expected}`;
  }
  const value = path
    .split(".")
    .reduce<unknown>((parent, key) => (isTable(parent) ? parent[key] : undefined), parse(example));
  return `Example: \`${path} = ${formatToml(value)}\``;
}

/** Formats a value as single-line TOML. */
function formatToml(value: unknown): string {
  if (Array.isArray(value)) {
    return `[${value.map(formatToml).join(", ")}]`;
  }
  if (!isTable(value)) {
    return JSON.stringify(value);
  }
  const fields = Object.entries(value).map(
    ([key, item]) => `${/^[\w-]+$/.test(key) ? key : JSON.stringify(key)} = ${formatToml(item)}`,
  );
  return `{ ${fields.join(", ")} }`;
}

/** Matches text to display as code: spans in backticks, TOML tables and arrays, and quoted strings. */
const CODE = /`[^`]+`|\{ [^}]+ \}|\[[^\]]+\]|"[^"]*"/g;

/**
 * Formats text as Markdown. Rule syntax is displayed as code, and Markdown characters in the rest are
 * escaped.
 */
function formatText(text: string): string {
  let [from, output] = [0, ""];
  for (const { 0: code, index } of text.matchAll(CODE)) {
    output += `${escapeMarkdown(text.slice(from, index))}\`${code.replaceAll("`", "")}\``;
    from = index + code.length;
  }
  return output + escapeMarkdown(text.slice(from));
}

const escapeMarkdown = (text: string): string => text.replace(/[*_`<~]/g, "\\$&");

/** Formats the documentation of a rule field as the doc comment that editors show on hover. */
import { parse } from "smol-toml";
import * as v from "valibot";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import type { FieldDoc } from "./fields.ts";

const COMMENT_WIDTH = 110;

/** Formats a value as a single-line JavaScript literal. */
function formatLiteral(value: unknown): string {
  if (Array.isArray(value)) {
    return `[${value.map(formatLiteral).join(", ")}]`;
  }
  if (!isTable(value)) {
    return JSON.stringify(value);
  }
  const properties = Object.entries(value).map(
    ([name, item]) => `${/^[a-z_]\w*$/i.test(name) ? name : JSON.stringify(name)}: ${formatLiteral(item)}`,
  );
  return `{ ${properties.join(", ")} }`;
}

function formatDefault({ definition, defaultText }: FieldDoc): string | undefined {
  if (defaultText !== undefined) {
    return defaultText;
  }
  const value: unknown = v.getDefault(definition);
  const isEmpty = value === undefined || (value instanceof Object && Object.keys(value).length === 0);
  return isEmpty ? undefined : `\`${formatLiteral(value)}\``;
}

/** Editors render hover text as Markdown, where a `*` outside backticks would start an emphasis. */
const markCode = (text: string): string =>
  text.replace(/`[^`]+`|\[[^\]]+\]|"[^"]*"/g, (code) => (code.startsWith("`") ? code : `\`${code}\``));

/** Formats paragraphs and unwrapped trailing lines as a doc comment. */
export function formatComment(
  paragraphs: readonly string[],
  indent: string,
  trailer: readonly string[] = [],
): string {
  const line = new RegExp(`\\S.{0,${COMMENT_WIDTH - indent.length - 4}}(?= |$)`, "g");
  const lines = paragraphs.flatMap((text, index) => [
    ...(index > 0 ? [""] : []),
    ...(text.match(line) ?? []),
  ]);
  const body = [...lines, ...trailer].map((text) => ` * ${text.replaceAll("*/", "*\\/")}`.trimEnd());
  return ["/**", ...body, " */"].map((text) => `${indent}${text}\n`).join("");
}

export function formatHoverText(doc: FieldDoc, indent: string): string {
  const defaultText = formatDefault(doc);
  const paragraphs = [
    doc.meaning,
    doc.remarks,
    `Expects ${doc.definition.expected}.`,
    defaultText && `Default: ${defaultText}.`,
  ];
  const example = ["@example", "```ts", formatLiteral(parse(doc.example)), "```"];
  return formatComment(paragraphs.filter((text) => text !== undefined).map(markCode), indent, example);
}

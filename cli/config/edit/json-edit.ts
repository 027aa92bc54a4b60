/** Edits a JSON configuration, and preserves its comments, trailing commas and formatting. */
import { findNodeAtLocation, type Node, parseTree } from "jsonc-parser";
import { type ConfigChange, nestUnderKeys } from "./config-change.ts";
import { insertItem, type ListSyntax } from "./insert-item.ts";
import { applyEdits, detectLineEnding, getIndentAt, isFirstOnLine } from "./layout.ts";

/** Longer lines are wrapped, as a formatter would do. */
const LINE_WIDTH = 80;

export const FILLER: RegExp = /[ \t]+|\/\/[^\r\n]*|\/\*[\s\S]*?\*\//y;

/** Returns the edited text, or `undefined` if the change does not fit the file's structure. */
export function editJson(text: string, { at, value, isItem }: ConfigChange): string | undefined {
  const root = parseTree(text, [], { allowTrailingComma: true });
  if (root === undefined) {
    return undefined;
  }
  const syntax: ListSyntax = { filler: FILLER, step: detectIndentStep(text, root), mayBreak: true };
  const firstMissing = at.findIndex((_key, index) => !findNodeAtLocation(root, at.slice(0, index + 1)));
  const existingDepth = firstMissing === -1 ? at.length : firstMissing;
  const node = findNodeAtLocation(root, at.slice(0, existingDepth));
  if (node === undefined) {
    return undefined;
  }
  const lineEnd = detectLineEnding(text);
  const render =
    (item: unknown, name = "") =>
    (indent: string | undefined): string =>
      name + formatJson(item, indent, syntax.step, name.length).replaceAll("\n", lineEnd);
  const [key, ...rest] = at.slice(existingDepth);
  if (key === undefined) {
    if (!isItem) {
      const indent = getIndentAt(text, node.offset);
      return applyEdits(text, [
        { start: node.offset, end: node.offset + node.length, text: render(value)(indent) },
      ]);
    }
    if (node.type !== "array") {
      return undefined;
    }
    return applyEdits(text, insertItem(text, getBrackets(node), syntax, render(value)));
  }
  if (node.type !== "object") {
    return undefined;
  }
  const inner = nestUnderKeys(rest, isItem ? [value] : value);
  return applyEdits(
    text,
    insertItem(text, getBrackets(node), syntax, render(inner, `${JSON.stringify(key)}: `)),
  );
}

function getBrackets({ offset, length, children = [] }: Node): Parameters<typeof insertItem>[1] {
  const last = children.at(-1);
  return {
    open: offset,
    close: offset + length - 1,
    last: last && { start: last.offset, end: last.offset + last.length },
  };
}

/** Detects one level of indentation from the file's top-level fields. */
function detectIndentStep(text: string, root: Node): string {
  const field = root.children?.find(({ offset }) => isFirstOnLine(text, offset));
  return (field && getIndentAt(text, field.offset)) || "  ";
}

/**
 * Formats a value as JSON, in as few lines as fit.
 * @param indent the indentation of the value's line, or `undefined` to keep the value on one line
 * @param prefixLength the number of characters between the indentation and the value
 */
function formatJson(value: unknown, indent: string | undefined, step: string, prefixLength = 0): string {
  const inline = formatInlineJson(value);
  if (indent === undefined || typeof value !== "object" || value === null) {
    return inline;
  }
  const width = indent.replaceAll("\t", "  ").length + prefixLength + inline.length;
  const isDeeplyNested = Object.values(value).some(
    (item) => isNonEmptyObject(item) && Object.values(item).some(isNonEmptyObject),
  );
  if (width < LINE_WIDTH && !isDeeplyNested) {
    return inline;
  }
  const inner = indent + step;
  const [open, close, items] = Array.isArray(value)
    ? ["[", "]", value.map((item) => formatJson(item, inner, step))]
    : [
        "{",
        "}",
        Object.entries(value).map(([key, item]) => {
          const name = `${JSON.stringify(key)}: `;
          return name + formatJson(item, inner, step, name.length);
        }),
      ];
  return `${open}\n${items.map((item) => inner + item).join(",\n")}\n${indent}${close}`;
}

const isNonEmptyObject = (value: unknown): value is object =>
  typeof value === "object" && value !== null && Object.keys(value).length > 0;

export function formatInlineJson(value: unknown): string {
  if (Array.isArray(value)) {
    return `[${value.map(formatInlineJson).join(", ")}]`;
  }
  if (!isNonEmptyObject(value)) {
    return JSON.stringify(value);
  }
  const items = Object.entries(value).map(
    ([key, item]) => `${JSON.stringify(key)}: ${formatInlineJson(item)}`,
  );
  return `{ ${items.join(", ")} }`;
}

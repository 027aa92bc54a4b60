/** Rewrites a list of rules in JSON text as an object, and preserves comments and formatting. */
import { createScanner, findNodeAtLocation, type Node, parseTree } from "jsonc-parser";
import { applyEdits, type TextEdit } from "../config/edit/layout.ts";
import { removeRange } from "./remove-range.ts";
import type { RuleEdit } from "./to-table.ts";

function findNode(text: string, path: readonly string[]): Node | undefined {
  const root = parseTree(text, [], { allowTrailingComma: true });
  return root && findNodeAtLocation(root, [...path]);
}

const getEnd = ({ offset, length }: Node): number => offset + length;

/** Returns `undefined` if there is no list at the path. */
export function rewriteJsonList(
  text: string,
  path: readonly string[],
  rules: readonly RuleEdit[],
): string | undefined {
  const list = findNode(text, path);
  if (list?.type !== "array") {
    return undefined;
  }
  const edits = (list.children ?? []).flatMap((item, index): readonly TextEdit[] => {
    const { name, match } = rules[index] as RuleEdit;
    const field = findNodeAtLocation(item, ["name"])?.parent as Node;
    const key = { start: item.offset, text: `${JSON.stringify(name)}: ` };
    if (match === undefined) {
      return [key, ...removeProperty(text, field)];
    }
    const value = JSON.stringify(match).replace(/^\{(".*?"):(.*)\}$/, "{ $1: $2 }");
    return [key, { start: field.offset, end: getEnd(field), text: `"match": ${value}` }];
  });
  return applyEdits(text, [
    { start: list.offset, end: list.offset + 1, text: "{" },
    ...edits,
    { start: getEnd(list) - 1, end: getEnd(list), text: "}" },
  ]);
}

export function removeJsonField(text: string, path: readonly string[]): string {
  const property = findNode(text, path)?.parent;
  return property === undefined ? text : applyEdits(text, removeProperty(text, property));
}

/** Removes a property with the comma after it, or else with the comma before it. */
function removeProperty(text: string, property: Node): readonly TextEdit[] {
  const siblings = property.parent?.children ?? [];
  const previous = siblings[siblings.indexOf(property) - 1];
  const [start, end] = [property.offset, getEnd(property)];
  const comma = findComma(text, end) ?? (previous && findComma(text, getEnd(previous)));
  if (comma === end) {
    return [removeRange(text, start, end + 1)];
  }
  return [
    removeRange(text, start, end),
    ...(comma === undefined ? [] : [{ start: comma, end: comma + 1, text: "" }]),
  ];
}

/** Returns the offset of the next token if that is a comma. */
function findComma(text: string, offset: number): number | undefined {
  const scanner = createScanner(text, true);
  scanner.setPosition(offset);
  scanner.scan();
  return text[scanner.getTokenOffset()] === "," ? scanner.getTokenOffset() : undefined;
}

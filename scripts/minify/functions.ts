/**
 * Makes functions and classes anonymous.
 *
 * Wrangler's default `keep_names` adds a call to `Object.defineProperty` for each function that has a name, which
 * includes `const f = () => {}`. Those calls cost an isolate about 4 ms at startup, and more for each closure that a
 * request creates. They would preserve only minified names. In `(0, () => {})` a function has no name, and bundlers
 * can still drop it if it is unused.
 */
import type { AnyNode, FunctionDeclaration } from "acorn";
import type { Chunk } from "./syntax.ts";

/** The nodes that give their name to an anonymous function. */
const NAMING_NODES = [
  "VariableDeclarator",
  "AssignmentExpression",
  "AssignmentPattern",
  "Property",
  "PropertyDefinition",
];

const isMethod = (node: AnyNode): boolean =>
  node.type === "Property" && (node.method || node.kind !== "init");

/**
 * Call it after the variables have been renamed.
 * @param keepsName whether a declaration keeps its name
 */
export function removeFunctionNames(chunk: Chunk, keepsName: (declaration: AnyNode) => boolean): void {
  for (const [node, parent] of chunk.parents) {
    if (keepsName(node) || keepsName(parent)) continue;
    if (node.type === "FunctionDeclaration") convertDeclaration(chunk, node as FunctionDeclaration, parent);
    const isFunction = /^(?:ArrowFunction|Function|Class)Expression$/.test(node.type);
    if (isFunction && NAMING_NODES.includes(parent.type) && !isMethod(parent))
      chunk.code.prependRight(node.start, "(0, ").appendLeft(node.end, ")");
  }
}

/** Turns `function f() {}` into a variable. It moves to the start of its block, because declarations are hoisted. */
function convertDeclaration({ code }: Chunk, node: FunctionDeclaration, block: AnyNode): void {
  if (block.type !== "Program" && block.type !== "BlockStatement") return;
  const name = code.slice(node.id.start, node.id.end);
  const keyword = block.type === "Program" ? "var" : "let";
  code
    .remove(node.id.start, node.id.end)
    .prependRight(node.start, `${keyword} ${name} = (0, `)
    .appendLeft(node.end, block.type === "Program" ? ");\n" : ");");
  const first = block.body.find(({ type }) => type !== "FunctionDeclaration" && type !== "ImportDeclaration");
  if (first !== undefined && first.start < node.start) code.move(node.start, node.end, first.start);
}

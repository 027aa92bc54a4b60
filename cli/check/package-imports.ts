/** Reads from a module's syntax tree what it imports from the package. */
import { parseModule } from "../init/code.ts";
import {
  getChild,
  getChildren,
  getName,
  listNodes,
  type NodePath,
  type SyntaxNode,
} from "./source-rules/syntax.ts";

/** A value that a module imports or re-exports. */
export interface PackageImport {
  /** The module specifier, such as `onecount/core`. */
  readonly entry: string;
  /** The exported name, or `*` if the module has access to all of them. */
  readonly name: string;
}

const PACKAGE = /^onecount(?:$|\/)/;

/** Returns no nodes if the module does not mention the package, or is invalid. The bundler reports the latter. */
function listModuleNodes(module: string, text: string): readonly NodePath[] {
  if (!text.includes("onecount")) return [];
  try {
    const node = parseModule(module, text).program as unknown as SyntaxNode;
    return listNodes({ node, parent: undefined, module });
  } catch {
    return [];
  }
}

/** Returns the specifier of an import, a re-export, `import()` or `require()`. */
function getSpecifier(path: NodePath): NodePath | undefined {
  if (path.node.type !== "CallExpression") return getChild(path, "source");
  const callee = getChild(path, "callee");
  return callee?.node.type === "Import" || getName(callee) === "require"
    ? getChild(path, "arguments")
    : undefined;
}

const isType = ({ node }: NodePath): boolean => node.importKind === "type" || node.exportKind === "type";

export const listPackageImports = (module: string, text: string): readonly PackageImport[] =>
  listModuleNodes(module, text).flatMap((path) => {
    const entry = getName(getSpecifier(path));
    if (!PACKAGE.test(entry) || isType(path)) return [];
    if (path.node.specifiers === undefined) return [{ entry, name: "*" }];
    return getChildren(path, "specifiers")
      .filter((specifier) => !isType(specifier))
      .map((specifier) => {
        const imported = getChild(
          specifier,
          specifier.node.type === "ExportSpecifier" ? "local" : "imported",
        );
        return { entry, name: imported === undefined ? "*" : getName(imported) };
      });
  });

/**
 * Empties the literals whose text could be mistaken for code: strings, regular expressions and text in JSX.
 * Module specifiers are kept, and so are single words, which may be the names of properties.
 */
export function removeLiteralText(module: string, text: string): string {
  const literals = listModuleNodes(module, text)
    .filter(({ node, parent }) =>
      node.type === "StringLiteral"
        ? !/^\w*$/.test(String(node.value)) && (parent && getSpecifier(parent))?.node !== node
        : node.type === "RegExpLiteral" || node.type === "JSXText",
    )
    .map(({ node }) => ({ start: Number(node.start), end: Number(node.end) }))
    .sort((a, b) => a.start - b.start);
  const pieces = literals.map(({ start }, index) => text.slice(literals[index - 1]?.end ?? 0, start));
  return [...pieces, text.slice(literals.at(-1)?.end ?? 0)].join('""');
}

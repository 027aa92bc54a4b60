/** Parses a module and inspects its imports, exports and top-level declarations. */
import { type ParseResult, type ParserPlugin, parse } from "@babel/parser";
import { getName, listBoundNames, listNodes, type NodePath, type SyntaxNode } from "./syntax.ts";

export type SyntaxTree = ParseResult;
export type Statement = SyntaxTree["program"]["body"][number];
export type DefaultExport = Extract<Statement, { type: "ExportDefaultDeclaration" }>;

const PLUGINS: readonly ParserPlugin[] = ["decorators", "decoratorAutoAccessors"];

/** Parses JavaScript or TypeScript source. Throws a `SyntaxError` if the source is invalid. */
export const parseModule = (file: string, text: string): SyntaxTree =>
  parse(text, {
    sourceType: "module",
    createParenthesizedExpressions: true,
    plugins: [
      ...PLUGINS,
      ...(/\.[cm]?tsx?$/.test(file) ? (["typescript"] as const) : []),
      // In a .ts file `<Type>value` is a type assertion, so JSX must be off there.
      ...(/\.[cm]?ts$/.test(file) ? [] : (["jsx"] as const)),
    ],
  });

const toPath = (node: object): NodePath => ({ node: node as SyntaxNode, parent: undefined, module: "" });

const isOnecountImport = (specifier: string): boolean => /^onecount(?:$|\/(?!client$))/.test(specifier);

/**
 * Returns the names that a module exports. Names behind `export * from "…"` are missing, unless they come
 * from this package.
 */
export const getExportNames = ({ program }: SyntaxTree): readonly string[] =>
  program.body.flatMap((statement) => {
    if (statement.type === "ExportDefaultDeclaration") {
      return ["default"];
    }
    // The classes that this package exports are known without reading it.
    if (statement.type === "ExportAllDeclaration") {
      return statement.exportKind !== "type" && isOnecountImport(statement.source.value)
        ? ["KeyOwner", "RegionHub"]
        : [];
    }
    if (statement.type !== "ExportNamedDeclaration" || statement.exportKind === "type") {
      return [];
    }
    const { declaration } = statement;
    if (declaration?.type === "VariableDeclaration") {
      return declaration.declarations.flatMap(({ id }) => listBoundNames(toPath(id)));
    }
    const declared = declaration?.type === "ClassDeclaration" ? [declaration.id?.name ?? ""] : [];
    const values = statement.specifiers.filter(
      (each) => each.type !== "ExportSpecifier" || each.exportKind !== "type",
    );
    return [...declared, ...values.map((specifier) => getSpecifierName(specifier.exported))];
  });

export const getSpecifierName = (name: {
  readonly type: string;
  readonly name?: string;
  readonly value?: unknown;
}): string => name.name ?? (typeof name.value === "string" ? name.value : "");

/** Whether the name is already imported or declared at the top level of the module. */
export const isNameDeclared = ({ program }: SyntaxTree, name: string): boolean =>
  program.body.some((statement) => {
    if (statement.type === "ImportDeclaration") {
      return statement.specifiers.some(({ local }) => local.name === name);
    }
    const declared = statement.type === "ExportNamedDeclaration" ? statement.declaration : statement;
    if (declared?.type === "VariableDeclaration") {
      return declared.declarations.some(({ id }) => id.type === "Identifier" && id.name === name);
    }
    return (
      (declared?.type === "FunctionDeclaration" || declared?.type === "ClassDeclaration") &&
      declared.id?.name === name
    );
  });

export const isDefaultExport = (statement: Statement): boolean =>
  statement.type === "ExportDefaultDeclaration" ||
  (statement.type === "ExportNamedDeclaration" &&
    statement.specifiers.some(({ exported }) => getSpecifierName(exported) === "default"));

/** Returns the names that a module declares or refers to in any scope. A new variable of another name shadows nothing. */
export function listIdentifiers({ program }: SyntaxTree): ReadonlySet<string> {
  const nodes = listNodes(toPath(program));
  return new Set(nodes.flatMap((path) => (path.node.type === "Identifier" ? getName(path) : [])));
}

/**
 * Edits a Worker's main module: wraps its default export in the limiter and exports the Durable Object
 * classes.
 */
import {
  type DefaultExport,
  getExportNames,
  getSpecifierName,
  isNameDeclared,
  parseModule,
  type Statement,
  type SyntaxTree,
  usesLimiter,
} from "./code.ts";
import { wrapExportedClass } from "./entry-class.ts";
import { applyEdits, detectLineEnding, type TextEdit } from "./layout.ts";

/** The edited source, or the reason why the user must make the edit manually. */
export type EditResult = { readonly text: string } | { readonly problem: string };

/**
 * @param classes the Durable Object classes that the configuration declares
 * @param isLimited whether another module already applies the limiter
 */
export function editEntry(
  file: string,
  text: string,
  classes: readonly string[],
  isLimited: boolean,
): EditResult {
  let tree: SyntaxTree;
  try {
    tree = parseModule(file, text);
  } catch (error) {
    return { problem: `it cannot be read: ${String(error instanceof Error ? error.message : error)}` };
  }
  const exported = getExportNames(tree);
  const missing = classes.filter((name) => !exported.includes(name));
  const needsWrapping = !isLimited && !usesLimiter(tree);
  if (missing.length === 0 && !needsWrapping) return { text };
  if (
    missing.includes("RegionHub") &&
    exported.includes("KeyOwner") &&
    isNameDeclared(tree, "createKeyOwner")
  )
    return { problem: "it needs a RegionHub from createRegionHub, with the same plug-ins as its KeyOwner" };
  const wrapEdits = needsWrapping ? wrapDefaultExport(tree, text, /\.[cm]?tsx?$/.test(file)) : [];
  if ("problem" in wrapEdits) return wrapEdits;
  const lineEnd = detectLineEnding(text);
  const style = detectCodeStyle(tree, text);
  const from = `from ${style.quote}${importsCore(tree) ? "onecount/core" : "onecount"}${style.quote}${style.end}`;
  const lines = [
    ...(needsWrapping ? [`import { withRateLimit } ${from}`] : []),
    ...(missing.length > 0 ? [`export { ${missing.join(", ")} } ${from}`] : []),
  ];
  const lastImport = tree.program.body.filter(({ type }) => type === "ImportDeclaration").at(-1);
  const importEdit: TextEdit =
    lastImport === undefined
      ? { start: findImportOffset(tree, text), text: [...lines, "", ""].join(lineEnd) }
      : { start: findLineEnd(text, lastImport.end ?? 0), text: ["", ...lines].join(lineEnd) };
  return { text: applyEdits(text, [importEdit, ...wrapEdits]) };
}

/** A module that uses the core must not get a preset's classes, which contain every plug-in. */
const importsCore = ({ program }: SyntaxTree): boolean =>
  program.body.some(
    (statement) =>
      statement.type === "ImportDeclaration" && /^onecount\/core(?:\/|$)/.test(statement.source.value),
  );

const NO_DEFAULT_EXPORT = {
  problem: "it has no `export default`, which withRateLimit takes",
} as const;

function wrapDefaultExport(
  tree: SyntaxTree,
  text: string,
  isTypeScript: boolean,
): readonly TextEdit[] | { readonly problem: string } {
  if (isNameDeclared(tree, "withRateLimit")) return { problem: "it has a withRateLimit of its own" };
  for (const statement of tree.program.body) {
    if (statement.type === "ExportDefaultDeclaration")
      return wrapDefaultDeclaration(tree, text, statement, isTypeScript);
    if (statement.type === "ExportNamedDeclaration") {
      const specifier = statement.specifiers.find(({ exported }) => getSpecifierName(exported) === "default");
      if (specifier !== undefined) return wrapNamedDefault(tree, text, statement, specifier);
    }
  }
  return NO_DEFAULT_EXPORT;
}

function wrapDefaultDeclaration(
  tree: SyntaxTree,
  text: string,
  statement: DefaultExport,
  isTypeScript: boolean,
): readonly TextEdit[] | { readonly problem: string } {
  const { declaration } = statement;
  const [start, end] = [declaration.start ?? 0, declaration.end ?? 0];
  if (declaration.type === "ClassDeclaration")
    return wrapExportedClass(tree, text, declaration, statement, isTypeScript);
  if (declaration.type === "Identifier") {
    const classNode = tree.program.body.find(
      (other) => other.type === "ClassDeclaration" && other.id?.name === declaration.name,
    );
    if (classNode?.type === "ClassDeclaration")
      return wrapExportedClass(tree, text, classNode, statement, isTypeScript);
  }
  if (declaration.type === "FunctionDeclaration" || declaration.type === "TSDeclareFunction")
    return { problem: "its default export is a function, which no Worker has" };
  return [
    { start, text: "withRateLimit(" },
    { start: end, text: ")" },
  ];
}

type NamedExport = Extract<Statement, { type: "ExportNamedDeclaration" }>;

/** Handles `export { app as default }`, including a re-export from another module. */
function wrapNamedDefault(
  tree: SyntaxTree,
  text: string,
  statement: NamedExport,
  specifier: NamedExport["specifiers"][number],
): readonly TextEdit[] | { readonly problem: string } {
  if (specifier.type !== "ExportSpecifier") return NO_DEFAULT_EXPORT;
  const { quote, end } = detectCodeStyle(tree, text);
  const name = statement.source === null || statement.source === undefined ? specifier.local.name : "site";
  if (name === "site" && isNameDeclared(tree, name))
    return { problem: "its default export comes from another module" };
  const lineEnd = detectLineEnding(text);
  const others = statement.specifiers.filter((other) => other !== specifier);
  const otherExports = others.map((other) => text.slice(other.start ?? 0, other.end ?? 0)).join(", ");
  const source = statement.source ? ` from ${quote}${statement.source.value}${quote}` : "";
  const imported = specifier.local.name === "default" ? name : `{ ${specifier.local.name} as ${name} }`;
  const lines = [
    ...(statement.source ? [`import ${imported}${source}${end}`] : []),
    ...(otherExports === "" ? [] : [`export { ${otherExports} }${source}${end}`]),
    `export default withRateLimit(${name})${end}`,
  ];
  return [{ start: statement.start ?? 0, end: statement.end ?? 0, text: lines.join(lineEnd) }];
}

/** Detects the module's quote character and its statement terminator (a semicolon or nothing). */
export function detectCodeStyle(
  { program }: SyntaxTree,
  text: string,
): { readonly quote: string; readonly end: string } {
  const [, quote] = /(["'])(?:(?!\1)[^\n])*\1/.exec(text.slice(program.body[0]?.start ?? 0)) ?? [];
  const first = program.body.find(
    ({ type }) => type !== "FunctionDeclaration" && type !== "ClassDeclaration",
  );
  const omitsSemicolons = first !== undefined && text[(first.end ?? 0) - 1] !== ";";
  return { quote: quote ?? '"', end: omitsSemicolons ? "" : ";" };
}

function findLineEnd(text: string, offset: number): number {
  const [rest = ""] = /^[^\r\n]*/.exec(text.slice(offset)) ?? [];
  return offset + rest.length;
}

/** Comments that have to stand before all code: `#!`, `/// <reference …>`, `// @ts-…`, `/* eslint-… *\/` and licences. */
const HEADER_COMMENT = /^(?:\/|!|\s*(?:@ts-|@jsx|@license|eslint-|biome-|oxlint-|prettier-))/;

/** Returns the offset at which to insert the first import into a module that has none. */
function findImportOffset({ program, comments }: SyntaxTree, text: string): number {
  const skipLine = (end: number): number => {
    const [blank = ""] = /^[^\r\n]*(?:\r?\n){0,2}/.exec(text.slice(end)) ?? [];
    return end + blank.length;
  };
  let start = 0;
  if (program.interpreter) start = skipLine(program.interpreter.end ?? 0);
  for (const directive of program.directives) start = skipLine(directive.end ?? 0);
  const [first] = program.body;
  for (const comment of comments ?? []) {
    if ((comment.end ?? 0) > (first?.start ?? 0)) break;
    const isDetached = /^[ \t]*\r?\n[ \t]*\r?\n/.test(text.slice(comment.end ?? 0));
    if (isDetached || HEADER_COMMENT.test(comment.value)) start = Math.max(start, skipLine(comment.end ?? 0));
  }
  return start;
}

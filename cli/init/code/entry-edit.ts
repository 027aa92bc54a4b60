/**
 * Edits a Worker's main module: wraps its default export in the limiter and exports the Durable Object
 * classes.
 */

import { applyEdits, detectLineEnding, type TextEdit } from "../../config/edit/layout.ts";
import {
  type DefaultExport,
  getExportNames,
  getSpecifierName,
  isDefaultExport,
  isNameDeclared,
  listIdentifiers,
  parseModule,
  type Statement,
  type SyntaxTree,
} from "../../syntax/parse.ts";
import { type SyntaxNode, unwrap } from "../../syntax/syntax.ts";
import { getErrorMessage } from "../../terminal/run.ts";
import { compareSources, findPredecessor } from "../formatting/import-order.ts";
import { type PackageUse, renderLimiter } from "./new-entry.ts";

/** The edited source, or the reason why the user must make the edit manually. */
export type EditResult = { readonly text: string } | { readonly problem: string };

export interface EntryEdit extends PackageUse {
  /** Whether the default export must be wrapped. */
  readonly needsWrapping: boolean;
}

export function editEntry(
  file: string,
  text: string,
  { classes, needsWrapping, from, binding }: EntryEdit,
): EditResult {
  let tree: SyntaxTree;
  try {
    tree = parseModule(file, text);
  } catch (error) {
    return { problem: `it cannot be parsed: ${getErrorMessage(error)}` };
  }
  const exported = getExportNames(tree);
  const missing = classes.filter((name) => !exported.includes(name));
  if (missing.length === 0 && !needsWrapping) {
    return { text };
  }
  if (
    missing.includes("RegionHub") &&
    exported.includes("KeyOwner") &&
    isNameDeclared(tree, "createKeyOwner")
  ) {
    return { problem: "it needs a RegionHub from createRegionHub, with the same plugins as its KeyOwner" };
  }
  const identifiers = listIdentifiers(tree);
  const limiter = chooseFreeName(identifiers, "limiter", "onecountLimiter");
  const { factory } = renderLimiter({ binding });
  const local = chooseFreeName(identifiers, factory, factory.replace("Limiter", "OnecountLimiter"));
  const wrapping: Wrapping | { readonly problem: string } = needsWrapping
    ? wrapDefaultExport(tree, text, `${limiter}.protect`)
    : { edits: [] };
  if ("problem" in wrapping) {
    return wrapping;
  }

  const style = detectCodeStyle(tree, text);
  const renderLine = (start: string, source: string): ModuleLine => ({
    source,
    text: `${start} from ${style.quote}${source}${style.quote}${style.end}`,
  });
  const classExports = missing.length > 0 ? [renderLine(`export { ${missing.join(", ")} }`, from)] : [];
  if (!needsWrapping) {
    return { text: applyEdits(text, planExports(tree, text, classExports)) };
  }

  const specifier = local === factory ? factory : `${factory} as ${local}`;
  const { handler } = wrapping;
  const imports = [
    renderLine(`import { ${specifier} }`, from),
    ...(handler === undefined ? [] : [renderLine(`import ${handler.clause}`, handler.source)]),
  ].sort((a, b) => compareSources(a.source, b.source));
  const paragraphs = [
    ...classExports.map((line) => line.text),
    `const ${limiter} = ${renderLimiter({ binding }, local).call}${style.end}`,
  ];
  // Imports may follow the default export, but the limiter must be declared before it.
  const { body } = tree.program;
  const existing = body.slice(0, body.findIndex(isDefaultExport)).filter(isImport);
  const header = planHeader(tree, text, existing, imports, paragraphs);
  return { text: applyEdits(text, [...header, ...wrapping.edits]) };
}

/** An import or a re-export. */
interface ModuleLine {
  readonly source: string;
  readonly text: string;
}

const isImport = ({ type }: Statement): boolean => type === "ImportDeclaration";

const isExportList = (statement: Statement): boolean =>
  statement.type === "ExportAllDeclaration" ||
  (statement.type === "ExportNamedDeclaration" && !statement.declaration);

/** Adds lines to the exports that directly follow the imports, or as a paragraph if there are none. */
function planExports(tree: SyntaxTree, text: string, lines: readonly ModuleLine[]): readonly TextEdit[] {
  const { body } = tree.program;
  const imports = body.filter(isImport);
  const following = body.slice(body.map(isImport).lastIndexOf(true) + 1);
  const exports = following.filter((_, index) => following.slice(0, index + 1).every(isExportList));
  return exports.length > 0
    ? planHeader(tree, text, exports, lines, [])
    : planHeader(
        tree,
        text,
        imports,
        [],
        lines.map((line) => line.text),
      );
}

/** Sorts lines into the existing statements of their kind, and adds paragraphs after those. */
function planHeader(
  tree: SyntaxTree,
  text: string,
  existing: readonly Statement[],
  lines: readonly ModuleLine[],
  paragraphs: readonly string[],
): readonly TextEdit[] {
  const lineEnd = detectLineEnding(text);
  const [first, last] = [existing[0], existing.at(-1)];
  if (first === undefined || last === undefined) {
    const all = [lines.map((line) => line.text).join(lineEnd) || [], paragraphs, ""].flat();
    return [{ start: findImportOffset(tree, text), text: all.join(lineEnd + lineEnd) }];
  }

  const insertAfter = (statement: Statement, added: string): TextEdit => {
    const start = findLineEnd(text, statement.end ?? 0);
    return { start, text: lineEnd + added };
  };
  const isMidLine = /[^\r\n]/.test(text[findLineEnd(text, last.end ?? 0)] ?? "");
  const firstStart =
    first === tree.program.body[0] ? findImportOffset(tree, text) : findStartWithComments(tree, first);
  return [
    ...lines.map((line) => {
      const previous = findPredecessor(existing, line.source);
      return previous ? insertAfter(previous, line.text) : { start: firstStart, text: line.text + lineEnd };
    }),
    ...paragraphs.map((paragraph) => insertAfter(last, lineEnd + paragraph)),
    ...(isMidLine ? [insertAfter(last, "")] : []),
  ];
}

/** Returns the offset of a statement, or of the comments on the lines directly above it. */
function findStartWithComments({ comments }: SyntaxTree, statement: Statement): number {
  let { start, loc } = statement;
  for (const comment of [...(comments ?? [])].reverse()) {
    const isDirectlyAbove =
      comment.loc?.end.line === (loc?.start.line ?? 0) - 1 && comment.loc.start.column === 0;
    if (isDirectlyAbove) {
      ({ start, loc } = comment);
    }
  }
  return start ?? 0;
}

export function chooseFreeName(taken: ReadonlySet<string>, preferred: string, fallback: string): string {
  if (!taken.has(preferred)) {
    return preferred;
  }
  let name = fallback;
  for (let suffix = 2; taken.has(name); suffix++) {
    name = `${fallback}${suffix}`;
  }
  return name;
}

const NO_DEFAULT_EXPORT = {
  problem: "it has no default export",
} as const;

interface Wrapping {
  readonly edits: readonly TextEdit[];
  /** The import that the module needs, if it only re-exported its handler. */
  readonly handler?: { readonly clause: string; readonly source: string } | undefined;
}

/** @param protect the expression for the function that wraps the handler */
function wrapDefaultExport(
  tree: SyntaxTree,
  text: string,
  protect: string,
): Wrapping | { readonly problem: string } {
  for (const statement of tree.program.body) {
    if (statement.type === "ExportDefaultDeclaration") {
      return { edits: wrapDefaultDeclaration(tree, text, statement, protect) };
    }
    if (statement.type === "ExportNamedDeclaration") {
      const specifier = statement.specifiers.find(({ exported }) => getSpecifierName(exported) === "default");
      if (specifier !== undefined) {
        return wrapNamedDefault(tree, text, statement, specifier, protect);
      }
    }
  }
  return NO_DEFAULT_EXPORT;
}

function wrapDefaultDeclaration(
  tree: SyntaxTree,
  text: string,
  statement: DefaultExport,
  protect: string,
): readonly TextEdit[] {
  const { declaration } = statement;
  const [start, end] = [declaration.start ?? 0, declaration.end ?? 0];
  const lineEnd = detectLineEnding(text);
  const { end: semicolon } = detectCodeStyle(tree, text);
  const exportByName = (name: string, newKeywords: string, terminator = ""): readonly TextEdit[] => {
    const keywords = /export\s+default\s*/.exec(text.slice(statement.start ?? 0));
    const keywordsAt = (statement.start ?? 0) + (keywords?.index ?? 0);
    const exported = `export default ${protect}(${name})${semicolon}`;
    return [
      { start: keywordsAt, end: keywordsAt + (keywords?.[0].length ?? 0), text: newKeywords },
      { start: statement.end ?? 0, text: terminator + lineEnd + lineEnd + exported },
    ];
  };

  // The rest of the module may refer to a named class, so its declaration must remain a statement.
  if (declaration.type === "ClassDeclaration" && declaration.id) {
    return exportByName(declaration.id.name, "");
  }

  // Formatters would indent the lines of any other argument. "const worker = " is as long as the keywords that it replaces.
  const isObject =
    unwrap({ node: declaration as object as SyntaxNode, parent: undefined, module: "" }).node.type ===
    "ObjectExpression";
  if (!isObject && text.slice(start, end).includes("\n")) {
    const name = chooseFreeName(listIdentifiers(tree), "worker", "inner");
    return exportByName(name, `const ${name} = `, declaration.type === "ClassDeclaration" ? semicolon : "");
  }

  if (declaration.type === "ClassDeclaration") {
    return [
      { start, text: `${protect}(` },
      // Unlike a declaration, an expression would continue on the next line.
      { start: end, text: ");" },
    ];
  }
  return [
    { start, text: `${protect}(` },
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
  protect: string,
): Wrapping | { readonly problem: string } {
  if (specifier.type !== "ExportSpecifier") {
    return NO_DEFAULT_EXPORT;
  }
  const { quote, end } = detectCodeStyle(tree, text);
  const local = getSpecifierName(specifier.local);
  const name = statement.source
    ? ["handler", "appHandler"].find((candidate) => !isNameDeclared(tree, candidate))
    : local;
  if (name === undefined) {
    return { problem: "it already uses the names handler and appHandler" };
  }
  const lineEnd = detectLineEnding(text);
  const others = statement.specifiers.filter((other) => other !== specifier);
  const otherExports = others.map((other) => text.slice(other.start ?? 0, other.end ?? 0)).join(", ");
  const source = statement.source ? ` from ${quote}${statement.source.value}${quote}` : "";
  const imported = text.slice(specifier.local.start ?? 0, specifier.local.end ?? 0);
  const clause = local === "default" ? name : `{ ${imported} as ${name} }`;
  const handler = statement.source ? { clause, source: statement.source.value } : undefined;
  const remaining = otherExports === "" ? [] : [`export { ${otherExports} }${source}${end}`];
  const exported = `export default ${protect}(${name})${end}`;
  const range = { start: statement.start ?? 0, end: statement.end ?? 0 };
  const last = tree.program.body.at(-1);
  if (statement === last) {
    return { handler, edits: [{ ...range, text: [...remaining, exported].join(lineEnd + lineEnd) }] };
  }

  // An export list may precede the declaration that it names, but a call may not.
  const followsBlankLine = /(?:^|\n\r?\n)$/.test(text.slice(0, range.start));
  const [gap = ""] = (followsBlankLine ? /^(?:\r?\n)+/ : /^\r?\n/).exec(text.slice(range.end)) ?? [];
  const [replacement] = remaining;
  const edits = [
    replacement === undefined
      ? { ...range, end: range.end + gap.length, text: "" }
      : { ...range, text: replacement },
    { start: findLineEnd(text, last?.end ?? 0), text: lineEnd + lineEnd + exported },
  ];
  return { handler, edits };
}

/** Detects the module's quote character and its statement terminator (a semicolon or nothing). */
export function detectCodeStyle(
  { program }: SyntaxTree,
  text: string,
): { readonly quote: string; readonly end: string } {
  const [, quote] = /(["'])(?:(?!\1)[^\n])*\1/.exec(text.slice(program.body[0]?.start ?? 0)) ?? [];
  const first = program.body.find(
    (statement) =>
      !/^(?:Function|Class|TSInterface)Declaration$/.test(
        ("declaration" in statement && statement.declaration?.type) || statement.type,
      ),
  );
  const omitsSemicolons = first !== undefined && text[(first.end ?? 0) - 1] !== ";";
  return { quote: quote ?? '"', end: omitsSemicolons ? "" : ";" };
}

/** Skips a comment that ends a statement's line. Other code on the same line is not skipped. */
function findLineEnd(text: string, offset: number): number {
  const [rest = ""] = /^[ \t]*(?:\/\/[^\r\n]*|\/\*.*?\*\/[ \t]*)?(?=[\r\n]|$)/.exec(text.slice(offset)) ?? [];
  return offset + rest.length;
}

/** Comments that must precede all code: `#!`, `/// <reference …>`, `// @ts-check`, `/* eslint-… *\/` and licences. */
const HEADER_COMMENT = /^(?:\/|!|\s*(?:@ts-(?:no)?check|@jsx|@license|eslint-|biome-|oxlint-|prettier-))/;

/** Comments that apply to the next line, and must stay with it. */
const LINE_DIRECTIVE = /^\s*(?:\w+-disable-next-line|(?:biome|prettier)-ignore(?![\w-]))/;

/** Returns the offset at which to insert the first import into a module that has none. */
function findImportOffset({ program, comments }: SyntaxTree, text: string): number {
  const skipLine = (end: number): number => {
    const [blank = ""] = /^[^\r\n]*(?:\r?\n){0,2}/.exec(text.slice(end)) ?? [];
    return end + blank.length;
  };
  let start = 0;
  if (program.interpreter) {
    start = skipLine(program.interpreter.end ?? 0);
  }
  for (const directive of program.directives) {
    start = skipLine(directive.end ?? 0);
  }
  const [first] = program.body;
  for (const comment of comments ?? []) {
    if ((comment.end ?? 0) > (first?.start ?? 0)) {
      break;
    }
    const isDetached = /^[ \t]*\r?\n[ \t]*\r?\n/.test(text.slice(comment.end ?? 0));
    const isHeader = HEADER_COMMENT.test(comment.value) && !LINE_DIRECTIVE.test(comment.value);
    if (isDetached || isHeader) {
      start = Math.max(start, skipLine(comment.end ?? 0));
    }
  }
  return start;
}

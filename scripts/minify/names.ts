/**
 * Shortens the names of variables and private members.
 *
 * A user's bundler merges all chunks into one scope, and appends a number to each name that collides with another or
 * shadows it. Ordinary minifiers reuse the same names in every chunk, which gives `e14` and `t37` and compresses badly.
 * Here top-level names are unique in the whole package, and local names never shadow.
 */
import type { AnyNode, Identifier } from "acorn";
import type { Scope, Variable } from "eslint-scope";
import type { Chunk } from "./syntax.ts";

const LETTERS = "etnrisoaludchpfmgybwvkxSETNRIOALUDCHPFMGYBWVKXjqzJQZ";
const KEYWORDS = new Set(["as", "do", "if", "in", "of", "for", "let", "new", "try", "var"]);

/** Returns the name with this number: single letters come first, then pairs, and so on. */
const getName = (index: number): string =>
  (index < LETTERS.length ? "" : getName(Math.floor(index / LETTERS.length) - 1)) +
  LETTERS[index % LETTERS.length];

/** Top-level names have at least two letters, and no other name can equal one. */
const getLocalName = (index: number): string =>
  index < LETTERS.length ? getName(index) : `$${getName(index)}`;

/**
 * Renames the variables of all chunks.
 * @param keepsName whether a top-level variable keeps its name, given its declaration
 */
export function shortenVariables(
  chunks: readonly Chunk[],
  keepsName: (declaration: AnyNode) => boolean,
): void {
  const modules = chunks.map((chunk) => ({ chunk, scope: chunk.scopes[1] as Scope }));
  const usedNames = new Set(
    modules.flatMap(({ scope }) => [
      ...scope.variables.map(({ name }) => name),
      ...scope.through.map(({ identifier }) => identifier.name),
    ]),
  );
  let count = LETTERS.length;
  const createTopLevelName = (): string => {
    const name = getName(count++);
    return usedNames.has(name) || KEYWORDS.has(name) ? createTopLevelName() : name;
  };
  /** By the declaring identifier. A class declaration has two variables, one inside the class and one outside. */
  const names = new Map<unknown, string>();
  /** @param first the number of local names that the enclosing scopes use */
  const renameScope = (chunk: Chunk, scope: Scope, first: number): void => {
    let next = first;
    for (const variable of scope.variables) {
      const [declaration] = variable.defs;
      // `arguments` has no declaration.
      if (declaration === undefined || keepsName(declaration.node as AnyNode)) continue;
      // esbuild treats everything outside a function as top-level, and also the name of any class.
      const isTopLevel = scope.variableScope.type === "module" || declaration.type === "ClassName";
      const name = names.get(declaration.name) ?? (isTopLevel ? createTopLevelName() : getLocalName(next++));
      names.set(declaration.name, name);
      rename(chunk, variable, name);
    }
    for (const child of scope.childScopes) renameScope(chunk, child, next);
  };
  for (const { chunk, scope } of modules) renameScope(chunk, scope, 0);
}

function rename({ code, parents }: Chunk, variable: Variable, name: string): void {
  const uses = [...variable.identifiers, ...variable.references.map(({ identifier }) => identifier)];
  for (const use of new Set(uses as unknown as Identifier[])) {
    const parent = parents.get(use);
    const holder = parent?.type === "AssignmentPattern" && parent.left === use ? parents.get(parent) : parent;
    let text = name;
    if (holder?.type === "Property" && holder.shorthand) text = `${use.name}: ${name}`;
    if (parent?.type === "ImportSpecifier" && parent.imported.start === use.start)
      text = `${use.name} as ${name}`;
    if (parent?.type === "ExportSpecifier" && parent.exported.start === use.start)
      text = `${name} as ${use.name}`;
    code.update(use.start, use.end, text, { storeName: true });
  }
}

/** Renames `#members`, starting from the same names in each top-level statement. */
export function shortenPrivateNames({ program, parents, code }: Chunk): void {
  let names = new Map<string, string>();
  for (const [node, parent] of parents) {
    if (parent === program) names = new Map();
    if (node.type !== "PrivateIdentifier") continue;
    const name = names.get(node.name) ?? `#${getName(names.size)}`;
    names.set(node.name, name);
    code.update(node.start, node.end, name, { storeName: true });
  }
}

/**
 * Minifies the package's modules in a way that survives the user's bundler.
 *
 * Wrangler does not minify by default. It prints our code again, with its own indentation, so only the names and the
 * structure of the code decide the size of a Worker.
 */
import remapping from "@jridgewell/remapping";
import type { AnyNode } from "acorn";
import { removeFunctionNames } from "./functions.ts";
import { shortenPrivateNames, shortenVariables } from "./names.ts";
import { type Chunk, parseChunk } from "./syntax.ts";

export interface Module {
  readonly code: string;
  /** The source map as JSON. */
  readonly map: string;
}

/**
 * Minifies ES modules that esbuild has bundled. Properties keep their names.
 * @param publicNames the top-level names to keep. Subclasses, such as errors, always keep theirs.
 */
export function minifyModules(modules: readonly Module[], publicNames: ReadonlySet<string>): Module[] {
  const chunks = modules.map(({ code }) => parseChunk(code));
  const kept = new Set(chunks.flatMap((chunk) => findNamedDeclarations(chunk, publicNames)));
  const keepsName = (declaration: AnyNode): boolean => kept.has(declaration);
  // A bundler replaces an imported name with that of the declaration, so renaming it would gain nothing.
  shortenVariables(
    chunks,
    (node) => keepsName(node) || (node.type === "ImportSpecifier" && node.local.name.length > 1),
  );
  return chunks.map((chunk, index) => {
    shortenPrivateNames(chunk);
    joinLines(chunk);
    removeFunctionNames(chunk, keepsName);
    const code = chunk.code.toString();
    if (describeBindings(parseChunk(code)) !== describeBindings(chunk))
      throw new Error("Minifying has changed which variable a name refers to");
    const edits = chunk.code.generateMap({ hires: "boundary" }).toString();
    const map = remapping([edits, (modules[index] as Module).map], () => null);
    return { code, map: map.toString() };
  });
}

/** Returns a text that renaming must not change: the global names that are used, and how often each variable is read. */
function describeBindings({ scopes }: Chunk): string {
  const globals = scopes[0]?.through.map(({ identifier }) => identifier.name) ?? [];
  const reads = scopes.flatMap(({ variables }) =>
    variables.map(({ references }) => references.filter((use) => use.isRead()).length),
  );
  return [...globals, ...reads].sort().join();
}

function findNamedDeclarations({ program }: Chunk, publicNames: ReadonlySet<string>): AnyNode[] {
  return program.body
    .flatMap((node): AnyNode[] => (node.type === "VariableDeclaration" ? node.declarations : [node]))
    .filter((node) => {
      if (node.type !== "VariableDeclarator" && node.type !== "FunctionDeclaration") return false;
      if (node.type === "VariableDeclarator" && node.init?.type === "ClassExpression" && node.init.superClass)
        return true;
      return node.id?.type === "Identifier" && publicNames.has(node.id.name);
    });
}

/**
 * Puts each top-level statement on one line, because bundlers keep the line breaks of lists and objects. Drops all
 * comments except the annotations for tree shaking.
 */
function joinLines({ program, tokens, code }: Chunk): void {
  const statementStarts = new Set(program.body.map(({ start }) => start));
  for (const [index, { start }] of tokens.slice(0, -1).entries()) {
    const gapStart = tokens[index - 1]?.end ?? 0;
    const gap = code.original.slice(gapStart, start);
    if (!gap.includes("\n")) continue;
    const annotations = gap.match(/\/\* @__(?:PURE|NO_SIDE_EFFECTS)__ \*\//g) ?? [];
    code.update(gapStart, start, (statementStarts.has(start) ? "\n" : " ") + annotations.join(""));
  }
}

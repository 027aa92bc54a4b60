/**
 * Decides where the package's bundles are split, so that a user's bundler can drop what a Worker does not import.
 *
 * Bundlers drop whole files of a package that declares `sideEffects: false`. Within a file they keep every top-level statement that might
 * have a side effect, such as building a schema. esbuild puts two modules into the same chunk only if the same entry points reach them. Each
 * module that an entry re-exports therefore becomes an additional, temporary entry point.
 */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path/posix";
import ts from "typescript-api";
import { ROOT } from "./entries.ts";

/** The folder in dist/ for the temporary entry points. The build deletes it. */
export const TEMPORARY_FOLDER = "temporary";

/** Returns the source files from which a module re-exports values. */
function listReexportedFiles(source: string): string[] {
  const file = ts.createSourceFile(source, readFileSync(join(ROOT, source), "utf8"), ts.ScriptTarget.Latest);
  return file.statements.flatMap((statement) => {
    if (!ts.isExportDeclaration(statement) || statement.isTypeOnly) {
      return [];
    }
    const from = statement.moduleSpecifier;
    const isRelative = from !== undefined && ts.isStringLiteral(from) && from.text.startsWith(".");
    return isRelative ? [join(dirname(source), from.text)] : [];
  });
}

/** Returns the temporary entry points for these entries, by output name. */
export function findTemporaryEntries(entries: Readonly<Record<string, string>>): Record<string, string> {
  const published = Object.values(entries);
  const sources = new Set(published);
  // Iterating over a Set also visits the items that are added during the loop.
  for (const source of sources) {
    for (const file of listReexportedFiles(source)) {
      sources.add(file);
    }
  }
  const added = [...sources].filter((source) => !published.includes(source));
  return Object.fromEntries(added.map((source, index) => [`${TEMPORARY_FOLDER}/${index}`, source]));
}

import { getExportNames } from "../syntax/parse.ts";
import type { SourceModule } from "./module.ts";
import type { ModuleGraph } from "./module-graph.ts";

/**
 * Whether a module exports a value of this name, also through `export *`. Returns `undefined` if that depends on a
 * package, or on a module with a syntax error.
 */
export function hasExport(graph: ModuleGraph, root: SourceModule, name: string): boolean | undefined {
  const modules = new Set([root]);
  let isKnown = true;
  // Iterating over a Set also visits the entries that are added during the loop.
  for (const module of modules) {
    // Searching the text first avoids parsing most generated modules, which are large.
    if (!module.text.includes(name) && !/\bexport\s*\*/.test(module.text)) {
      continue;
    }
    const { tree } = module;
    if (tree === undefined) {
      isKnown = false;
    } else if (getExportNames(tree).includes(name)) {
      return true;
    }
    for (const statement of tree?.program.body ?? []) {
      if (statement.type !== "ExportAllDeclaration" || statement.exportKind === "type") {
        continue;
      }
      const target = graph.resolve(statement.source.value, module.path);
      if (target === undefined) {
        isKnown = false;
      } else {
        modules.add(target);
      }
    }
  }
  return isKnown ? false : undefined;
}

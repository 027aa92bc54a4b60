import { createRequire } from "node:module";
import { isModuleNamespaceObject } from "node:util/types";

const requireHere = createRequire(import.meta.url);

/** Loads a package for code that esbuild has turned into CommonJS. That code takes the whole result as the default export. */
export function requirePackage(name: string): unknown {
  const exports = requireHere(name) as { readonly default?: unknown };
  return isModuleNamespaceObject(exports) ? (exports.default ?? exports) : exports;
}

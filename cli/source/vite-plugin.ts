/** Reads a Vite configuration's syntax tree. */

import { dirname, join } from "node:path";
import { listEntries } from "../config/project-files.ts";
import { findViteRoot, VITE_PLUGIN } from "../config/vite.ts";
import {
  findDeclaration,
  getChild,
  getImportedName,
  getName,
  getSpecifier,
  type NodePath,
} from "../syntax/syntax.ts";
import { ModuleGraph } from "./module-graph.ts";

interface PluginCalls {
  readonly file: string;
  readonly text: string;
  readonly calls: readonly NodePath[];
}

/** Finds the calls of Cloudflare's plugin in the Vite configuration that builds the Worker in `folder`. */
export function findPluginCalls(folder: string): PluginCalls | undefined {
  const path = findViteRoot(folder);
  if (path === undefined) return undefined;
  const root = join(folder, path);
  const entry = listEntries(root).find(({ name }) => /^vite\.config\.[cm]?[jt]s$/.test(name));
  if (entry === undefined) return undefined;
  const file = join(root, entry.name);
  const module = new ModuleGraph(dirname(file)).get(file);
  return { file, text: module.text, calls: module.listNodes().filter(isPluginCall) };
}

function isPluginCall(call: NodePath): boolean {
  const callee = call.node.type === "CallExpression" ? getChild(call, "callee") : undefined;
  const specifier = callee?.node.type === "Identifier" ? findDeclaration(callee) : undefined;
  return (
    specifier?.parent !== undefined &&
    getImportedName(specifier) === "cloudflare" &&
    getName(getSpecifier(specifier.parent)) === VITE_PLUGIN
  );
}

/** Reads a Vite configuration's syntax tree. */

import { dirname, join, resolve } from "node:path";
import { listEntries } from "../config/project-files.ts";
import { findViteRoot, VITE_PLUGIN } from "../config/vite.ts";
import {
  findDeclaration,
  getChild,
  getChildren,
  getImportedName,
  getName,
  getSpecifier,
  listNodes,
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
  if (path === undefined) {
    return undefined;
  }
  const root = join(folder, path);
  const entry = listEntries(root).find(({ name }) => /^vite\.config\.[cm]?[jt]s$/.test(name));
  if (entry === undefined) {
    return undefined;
  }
  const file = join(root, entry.name);
  const module = new ModuleGraph(dirname(file)).get(file);
  return { file, text: module.text, calls: module.listNodes().filter(isPluginCall) };
}

/** Returns the Vite configuration of the application in `folder`, if it also builds the Worker of `config`. */
export function findAuxiliaryBuild(folder: string, config: string): string | undefined {
  const { file = "", calls = [] } = findPluginCalls(folder) ?? {};
  const getField = (object: NodePath, name: string): NodePath | undefined => {
    const field = getChildren(object, "properties").find((each) => getName(getChild(each, "key")) === name);
    return field && getChild(field, "value");
  };
  const isBuilt = (entry: NodePath): boolean => {
    const devOnly = getField(entry, "devOnly");
    return (
      resolve(dirname(file), getName(getField(entry, "configPath"))) === resolve(config) &&
      (devOnly === undefined || devOnly.node.value === false)
    );
  };
  return calls.flatMap(listNodes).some(isBuilt) ? file : undefined;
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

/** Makes Vite's development server start the limiter's Worker beside the application. */
import { dirname, join, relative, sep } from "node:path";
import { findViteRoot, VITE_PLUGIN } from "../check/vite.ts";
import { ModuleGraph } from "../source/module-graph.ts";
import {
  findDeclaration,
  getChild,
  getImportedName,
  getName,
  getSpecifier,
  type NodePath,
} from "../source/syntax.ts";
import { listEntries } from "../terminal/project-files.ts";
import { planListOption } from "./dashboard-edit.ts";
import type { FileChange } from "./files.ts";
import { applyEdits } from "./layout.ts";

export interface ViteConfig {
  readonly file: string;
  /** True if it already names the limiter's configuration. */
  readonly startsLimiter: boolean;
  /** The edit that adds the limiter, or `undefined` if `init` cannot make it. */
  readonly change: FileChange | undefined;
}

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

/** @param folder the folder of the application's Worker */
export function readViteConfig(folder: string, limiterFile: string): ViteConfig | undefined {
  const found = findPluginCalls(folder);
  if (found === undefined) return undefined;
  const { file, text: before, calls } = found;
  const configPath = relative(dirname(file), limiterFile).split(sep).join("/");
  const [call, other] = calls;
  const item = `{ configPath: ${JSON.stringify(configPath)} }`;
  const edit =
    call && other === undefined ? planListOption(before, call, "auxiliaryWorkers", item) : undefined;
  return {
    file,
    startsLimiter: before.includes(configPath),
    change: edit && { file, before, after: applyEdits(before, [edit]) },
  };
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

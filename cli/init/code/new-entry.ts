/** Generates a main module for a project that has none, or whose main module is not edited in place. */
import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import { readTextIfExists } from "../../config/edit/files.ts";
import { compareSources } from "../formatting/import-order.ts";
import { refuse } from "../refusal.ts";

/** The entry without plugins, which adds the least code to a Worker. */
export const LEAN_ENTRY = "onecount/core";

export interface GeneratedEntry {
  /** The module's path, as it appears in the configuration's `main`. */
  readonly main: string;
  readonly text: string;
}

/** What handles the requests that the limiter allows. */
export type HandlerSource =
  /** The project's previous main module. */
  | { readonly beside: string }
  /** A Worker that a package provides. */
  | { readonly from: string }
  /** The static assets or another Worker, through the binding of this name. */
  | { readonly binding: string }
  /** A placeholder handler, because the project has no code yet. */
  | "hello";

/** What a main module takes from the package. */
export interface PackageUse {
  /** The Durable Object classes that it must export. */
  readonly classes: readonly string[];
  /** The entry to import from. */
  readonly from: string;
  /** The service binding to the limiter, if that runs in another Worker. */
  readonly binding?: string | undefined;
}

export const DEFAULT_BINDING = "LIMITER";

export const useService = (binding: string): PackageUse => ({
  classes: [],
  from: "onecount/service",
  binding,
});

/**
 * Returns the function that a module imports, and the expression for its limiter.
 * @param local the name under which the module imports that function
 */
export function renderLimiter(
  { binding }: Pick<PackageUse, "binding">,
  local?: string,
): { readonly factory: string; readonly call: string } {
  const factory = binding === undefined ? "createLimiter" : "connectLimiter";
  const options = binding === undefined || binding === DEFAULT_BINDING ? "" : `{ binding: "${binding}" }`;
  return { factory, call: `${local ?? factory}(${options})` };
}

const TYPESCRIPT_EXTENSION = /\.[cm]?tsx?$/;

/** @param taken the paths of the other modules that are being generated */
export function generateEntry(
  folder: string,
  handler: HandlerSource,
  use: PackageUse,
  taken: readonly string[] = [],
): GeneratedEntry {
  const beside = typeof handler === "object" && "beside" in handler ? handler.beside : undefined;
  const tsconfig = readTextIfExists(join(folder, "tsconfig.json"));
  // Match the language of the wrapped module. A TypeScript module that imports a JavaScript one would fail to
  // compile for lack of types.
  const isTypeScript = beside === undefined ? tsconfig !== undefined : TYPESCRIPT_EXTENSION.test(beside);
  const extension = isTypeScript ? "ts" : "js";
  const text = renderEntry(handler, use, isTypeScript, /"node(?:1\d|2\d|next)"/i.test(tsconfig ?? ""));
  if (handler === "hello") {
    return { main: `src/index.${extension}`, text };
  }
  const directory = beside?.replace(/[^/]*$/, "") ?? (existsSync(join(folder, "src")) ? "src/" : "");
  const stems = ["worker", "limited-worker", `limited-${basename(beside ?? "index").replace(/\.\w+$/, "")}`];
  // A module of the same name with another extension, or a folder, would make imports ambiguous.
  const isFree = (stem: string): boolean =>
    ["", ".ts", ".tsx", ".js", ".jsx"].every((ending) => {
      const path = directory + stem + ending;
      return !existsSync(join(folder, path)) && !taken.includes(path);
    });
  const stem =
    stems.find(isFree) ??
    refuse(
      `a new main module is needed in ${join(folder, directory)}, but the names ${stems.join(", ")} are taken`,
      "Rename one of these files, and run init again.",
    );
  return { main: `${directory}${stem}.${extension}`, text };
}

/** @param needsExtensions whether TypeScript resolves imports as Node does */
export function renderEntry(
  handler: HandlerSource,
  use: PackageUse,
  isTypeScript = false,
  needsExtensions = false,
): string {
  const { classes, from } = use;
  const { factory, call } = renderLimiter(use);
  const ownImport = `import { ${factory} } from "${from}";`;
  const ownExports = classes.length === 0 ? [] : [`export { ${classes.join(", ")} } from "${from}";`];
  const render = (imports: readonly string[], exports: readonly string[], wrapped: string): string => {
    const paragraphs = [
      imports,
      exports,
      [`const limiter = ${call};`],
      [`export default limiter.protect(${wrapped});`],
    ];
    return `${paragraphs.flatMap((lines) => lines.join("\n") || []).join("\n\n")}\n`;
  };
  const wrapFunction = (fetch: string): string => render([ownImport], ownExports, `{\n  ${fetch},\n}`);
  const wrapModule = (path: string, ...exports: string[]): string => {
    const imports = [ownImport, `import handler from "${path}";`];
    if (compareSources(path, from) < 0) {
      imports.reverse();
    }
    return render(imports, [...ownExports, ...exports], "handler");
  };
  if (handler === "hello") {
    return wrapFunction('fetch: () => new Response("hello\\n")');
  }
  if ("from" in handler) {
    return wrapModule(handler.from);
  }
  if ("beside" in handler) {
    const name = basename(handler.beside).replace(/\.tsx?$/, needsExtensions ? ".js" : "");
    const path = `./${name.replace(/\.([cm])ts$/, ".$1js")}`;
    return wrapModule(path, `export * from "${path}";`);
  }
  const forward = `env.${handler.binding}.fetch(request)`;
  if (!isTypeScript) {
    return wrapFunction(`fetch: (request, env) => ${forward}`);
  }
  // Use only types that a front-end project has too, because the Workers types may not have been generated
  // yet.
  const parameters = `request: Request, env: { ${handler.binding}: { fetch: typeof fetch } }`;
  return wrapFunction(`fetch(${parameters}) {\n    return ${forward};\n  }`);
}

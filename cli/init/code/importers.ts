/** Decides whether editing a main module could break a script that runs it, or another file that imports it. */
import { dirname, relative } from "node:path";
import { findUp, readManifest } from "../../config/manifest.ts";
import type { HandlerKind } from "../../source/default-export.ts";
import type { SourceModule } from "../../source/module.ts";
import type { ModuleGraph } from "../../source/module-graph.ts";
import type { Statement } from "../../syntax/parse.ts";
import { getChildren, getImportedName, getName, getSpecifier } from "../../syntax/syntax.ts";

type ImportDeclaration = Extract<Statement, { type: "ImportDeclaration" }>;

const SOURCE_FILE = /(?<!\.d)\.[cm]?[jt]sx?$/;
const TEST_FILE = /(?:^|[\\/._-])(?:tests?|spec|e2e)[\\/._-]/;

/**
 * Returns why the main module must stay as it is, as a clause. After the edit, the tests that import it would be rate
 * limited, and browsers could not load it. The edit also hides a router's own members from the files that import the router.
 */
export function findReasonToKeep(
  folder: string,
  graph: ModuleGraph,
  file: string,
  kind: HandlerKind,
): string | undefined {
  const { packages, scripts } = readManifest(folder);
  const tools = [...Object.keys(packages), ...Object.values(scripts)].join("\n");
  const testsInWorkerd = tools.includes("@cloudflare/vitest-p");
  const main = graph.get(file);
  const loadsInNode = !main.tree?.program.body.some(importsPlatform);
  if (loadsInNode && main.tree !== undefined && isRunAsScript(folder, graph, main)) {
    return "it also runs as a script";
  }
  const fragile = findImports(graph, main).find(({ importer, usesDefault, isTypeOnly }) => {
    if (usesDefault && (kind === "app" || kind === "factory")) {
      return true;
    }
    if (isTypeOnly || graph.isBundled(importer)) {
      return false;
    }
    return loadsInNode && !(testsInWorkerd && TEST_FILE.test(relative(folder, importer.path)));
  });
  return fragile && `an edit could break ${relative("", fragile.importer.path)}, which imports it`;
}

const importsPlatform = (statement: Statement): boolean =>
  statement.type === "ImportDeclaration" &&
  statement.source.value.startsWith("cloudflare:") &&
  !importsOnlyTypes(statement);

const importsOnlyTypes = ({ specifiers, importKind }: ImportDeclaration): boolean =>
  importKind === "type" ||
  (specifiers.length > 0 &&
    specifiers.every((specifier) => specifier.type === "ImportSpecifier" && specifier.importKind === "type"));

/** Programs that run a module outside the Workers runtime. `bun wrangler dev src/index.ts` does not. */
const RUNNER =
  /^(?!.*\bwrangler\b).*(?:^|[\s"'/])(?:node|nodemon|tsx|ts-node|vite-node|esno|jiti|bun|deno)\s/;

/** Whether the module is an executable, or a script in package.json runs it. */
function isRunAsScript(folder: string, graph: ModuleGraph, main: SourceModule): boolean {
  if (main.tree?.program.interpreter) {
    return true;
  }
  const manifest = findUp(folder, "package.json");
  if (manifest === undefined) {
    return false;
  }
  const isMain = (word: string): boolean => graph.resolve(`./${word}`, manifest) === main;
  return Object.values(readManifest(dirname(manifest)).scripts)
    .flatMap((script) => String(script).split(/[;&|]+/))
    .some((command) => RUNNER.test(command) && command.split(/[\s"'=]+/).some(isMain));
}

interface Import {
  readonly importer: SourceModule;
  readonly usesDefault: boolean;
  readonly isTypeOnly: boolean;
}

function findImports(graph: ModuleGraph, main: SourceModule): readonly Import[] {
  // Searching the text first avoids parsing most files.
  const mayImportMain = (module: SourceModule): boolean =>
    Array.from(module.text.matchAll(/["']([^"'\n]+)(?=["'])/g)).some(
      ([, specifier = ""]) => graph.resolve(specifier, module.path) === main,
    );
  return graph
    .listAll()
    .filter((module) => module !== main && SOURCE_FILE.test(module.path))
    .filter(mayImportMain)
    .flatMap((importer) =>
      importer.listNodes().flatMap((path): Import | [] => {
        const source = getSpecifier(path);
        if (source?.node.type !== "StringLiteral" || graph.resolve(getName(source), importer.path) !== main) {
          return [];
        }
        // Any other way to load a module may use all of its exports.
        if (path.node.type !== "ImportDeclaration") {
          return { importer, usesDefault: true, isTypeOnly: path.node.exportKind === "type" };
        }
        const names = getChildren(path, "specifiers").map(getImportedName);
        return {
          importer,
          usesDefault: names.includes("default") || names.includes("*"),
          isTypeOnly: importsOnlyTypes(path.node as object as ImportDeclaration),
        };
      }),
    );
}

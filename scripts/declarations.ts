/**
 * Writes the package's type declarations, but only for files that an entry imports directly or indirectly.
 * Users cannot refer to the other files, and those could need types that a user's project does not have.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import ts from "typescript-api";
import { fail } from "../cli/terminal/run.ts";
import { ENTRIES, PEERS, ROOT } from "./entries.ts";

/**
 * The modules that declarations may import: the platform's module, and the peer packages, which only their
 * users' entries import.
 */
const ALLOWED_IMPORTS: readonly string[] = ["cloudflare:workers", ...PEERS];

/**
 * Each file is compiled in isolation. Its exports have explicit types, so the compiler needs to read no other
 * file.
 */
const OPTIONS: ts.CompilerOptions = {
  target: ts.ScriptTarget.ES2025,
  module: ts.ModuleKind.ESNext,
  strict: true,
  exactOptionalPropertyTypes: true,
  declaration: true,
  isolatedDeclarations: true,
  stripInternal: true,
};

/** Writes the declarations into `folder`. */
export function writeDeclarations(folder: string): void {
  const sources = new Set<string>(Object.values(ENTRIES));
  // Iterating over a Set also visits the items that are added during the loop.
  for (const source of sources) {
    const { text, imports } = rewriteImports(emitDeclaration(source) + listPluginImports(source), source);
    for (const imported of imports) {
      sources.add(imported);
    }
    const file = join(folder, "types", toDeclarationPath(source));
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }
  // Each entry gets a .d.ts file next to its bundle, which re-exports from types/.
  for (const [name, source] of Object.entries(ENTRIES)) {
    writeFileSync(join(folder, `${name}.d.ts`), buildEntryDeclaration(source));
  }
}

/** Returns the compiler's declaration output for one source file. */
function emitDeclaration(source: string): string {
  const { outputText, diagnostics = [] } = ts.transpileDeclaration(readFileSync(join(ROOT, source), "utf8"), {
    fileName: join(ROOT, source),
    compilerOptions: OPTIONS,
    reportDiagnostics: true,
  });
  if (diagnostics.length > 0) {
    const host = { getCurrentDirectory: () => ROOT, getCanonicalFileName: String, getNewLine: () => "\n" };
    fail(`the declarations do not compile:\n${ts.formatDiagnostics(diagnostics, host)}`);
  }
  return outputText;
}

/**
 * Every Durable Object has the methods of all plug-ins, whichever entries a project imports. The plug-ins declare them, and
 * the core's source imports no plug-in, so its declaration gets those imports here.
 */
function listPluginImports(source: string): string {
  if (source !== join("platform", "object-methods.ts")) {
    return "";
  }
  const plugins = Object.values(ENTRIES).filter((entry) => entry.startsWith("plugins/"));
  return plugins.map((entry) => `import "../${entry.replace("index.ts", "object.ts")}";\n`).join("");
}

const toDeclarationPath = (source: string): string => source.replace(/\.ts$/, ".d.ts");

function buildEntryDeclaration(source: string): string {
  const from = JSON.stringify(`./types/${source.replace(/\.ts$/, ".js")}`);
  const hasDefault = readFileSync(join(ROOT, source), "utf8").includes("export default");
  return `export * from ${from};\n${hasDefault ? `export { default } from ${from};\n` : ""}`;
}

/**
 * Changes the relative imports of a declaration from `.ts` to `.js`, which the compiler does not do. Also
 * returns the imported source files.
 */
function rewriteImports(declaration: string, source: string): { text: string; imports: string[] } {
  const imports: string[] = [];
  let text = declaration;
  // Go backwards, so that an edit does not shift the positions of the remaining imports.
  for (const { fileName, pos, end } of ts.preProcessFile(text).importedFiles.toReversed()) {
    if (!fileName.startsWith(".")) {
      if (!ALLOWED_IMPORTS.includes(fileName)) {
        fail(`${source}: declarations must not need the types of ${fileName}`);
      }
      continue;
    }
    imports.push(join(dirname(source), fileName));
    // The offset of 1 skips the opening quote, so that only the name is replaced.
    text = `${text.slice(0, pos + 1)}${fileName.replace(/\.ts$/, ".js")}${text.slice(end + 1)}`;
  }
  return { text, imports };
}

/** Decides whether editing a main module could break other files of the project that import it. */
import { readFileSync } from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";
import { resolveImport } from "../check/bundled.ts";
import { readManifest } from "../terminal/manifest.ts";
import { listEntries, listFolders } from "../terminal/project-files.ts";
import { getSpecifierName, tryParseFile } from "./code.ts";
import type { HandlerKind } from "./handler.ts";

const SOURCE_FILE = /(?<!\.d)\.[cm]?[jt]sx?$/;
const TEST_FILE = /(?:^|[\\/._-])(?:tests?|spec|e2e)[\\/._-]/;

/**
 * Whether the main module must stay as it is. The edit makes it import `cloudflare:workers`, which Node and
 * browsers lack, and it hides a router's own members from the files that import the router.
 * @param modules the modules that are bundled into the Worker
 */
export function hasFragileImporters(
  folder: string,
  main: string,
  kind: HandlerKind,
  modules: readonly string[],
): boolean {
  const { packages, scripts } = readManifest(folder);
  const tools = [...Object.keys(packages), ...Object.values(scripts)].join("\n");
  const testsInWorkerd = tools.includes("@cloudflare/vitest-p");
  const loadsInNode = !/["']cloudflare:/.test(readFileSync(main, "utf8"));
  if (loadsInNode && !testsInWorkerd && /\b(?:vitest|jest|mocha|bun test|--test)\b|--test\b/.test(tools))
    return true;
  return findImports(folder, resolve(main)).some(({ file, usesDefault, isTypeOnly }) => {
    if (usesDefault && kind === "app") return true;
    if (isTypeOnly || modules.includes(file)) return false;
    return loadsInNode && !(testsInWorkerd && TEST_FILE.test(relative(folder, file)));
  });
}

interface Import {
  readonly file: string;
  readonly usesDefault: boolean;
  readonly isTypeOnly: boolean;
}

function findImports(folder: string, main: string): readonly Import[] {
  const stem = basename(main).replace(SOURCE_FILE, "");
  // An index module is also imported by the name of its folder, or as "." and "..".
  const hints = [stem, ...(stem === "index" ? [basename(dirname(main)), '."', ".'", '/"', "/'"] : [])];
  return listFolders(resolve(folder))
    .flatMap((inner) =>
      listEntries(inner)
        .filter((entry) => entry.isFile() && SOURCE_FILE.test(entry.name))
        .map(({ name }) => join(inner, name)),
    )
    .filter((file) => file !== main && mentions(file, hints))
    .flatMap((file) =>
      (tryParseFile(file)?.program.body ?? []).flatMap((statement) => {
        if (statement.type !== "ImportDeclaration") return [];
        if (resolveImport(statement.source.value, file, folder) !== main) return [];
        const { specifiers, importKind } = statement;
        const usesDefault = specifiers.some(
          (specifier) =>
            specifier.type !== "ImportSpecifier" || getSpecifierName(specifier.imported) === "default",
        );
        const isTypeOnly =
          importKind === "type" ||
          (specifiers.length > 0 &&
            specifiers.every(
              (specifier) => specifier.type === "ImportSpecifier" && specifier.importKind === "type",
            ));
        return [{ file, usesDefault, isTypeOnly }];
      }),
    );
}

/** A cheap test that avoids parsing most files. */
function mentions(file: string, hints: readonly string[]): boolean {
  try {
    const text = readFileSync(file, "utf8");
    return hints.some((hint) => text.includes(hint));
  } catch {
    return false;
  }
}

/** Recognizes a main module that the project's own build writes. Its code can be neither checked nor edited. */
import { dirname, join, posix } from "node:path";
import { isTable } from "../../shared/table.ts";
import type { ConfigFile } from "../config/config-file.ts";
import { readTextIfExists } from "../config/edit/files.ts";
import { readManifest } from "../config/manifest.ts";
import { listEntries } from "../config/project-files.ts";
import type { SourceModule } from "./module.ts";

/** Every middleware of the package registers such a symbol, and no minifier renames it. */
const PACKAGE_SYMBOL = /\bSymbol\.for\(["'`]onecount\./;

/** True if a bundler has copied the package into this module. */
export const containsPackage = ({ path, text }: SourceModule): boolean =>
  /\.[cm]?js$/.test(path) && PACKAGE_SYMBOL.test(text);

const BUILD_SCRIPT = /^(?:build|bundle|esbuild|rolldown|rollup)\b.*\.[cm]?[jt]s$/;
/** Matches the output of esbuild, Bun, Rollup and Rolldown, on a command line or in their options. */
const OUTPUT_FILE = /(?:\s-o|--file|\boutfile|\bfile(?=["']?:))["']?[\s=:]+["']?([\w./-]+)/g;

/** True if a script, the configuration's build command or a bundler's configuration names `main` as its output. */
export function isBuildOutput({ file, config }: ConfigFile, main: string): boolean {
  const folder = dirname(file);
  const texts = [
    ...Object.values(readManifest(folder).scripts),
    isTable(config.build) ? config.build.command : "",
    ...listEntries(folder)
      .filter(({ name }) => BUILD_SCRIPT.test(name))
      .map(({ name }) => readTextIfExists(join(folder, name))),
  ];
  return Array.from(texts.join("\n").matchAll(OUTPUT_FILE)).some(
    ([, output = ""]) => posix.normalize(output) === posix.normalize(main),
  );
}

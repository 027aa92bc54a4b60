/** Finds and runs a project's own Biome, Prettier or Vite+. None of them writes a file. */
import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import { createRequire } from "node:module";
import { dirname, join, resolve } from "node:path";
import { stripVTControlCharacters } from "node:util";
import type * as Prettier from "prettier";
import { findUp, readManifest } from "../../config/manifest.ts";

export interface Formatter {
  readonly name: string;
  /** Returns `undefined` if the project has turned the formatter off for the file. Throws if the formatter is missing or fails. */
  format(file: string, text: string): Promise<string | undefined>;
}

const TIMEOUT_MS = 30_000;

const runNode = (cwd: string, args: readonly string[], input: string): SpawnSyncReturns<string> =>
  spawnSync(process.execPath, args, { cwd, input, encoding: "utf8", timeout: TIMEOUT_MS });

function getOutput({ status, stdout, stderr, error }: SpawnSyncReturns<string>): string {
  if (status !== 0) {
    throw error ?? new Error(/(?:×|^ +x) (.*)/m.exec(stripVTControlCharacters(stderr))?.[1] ?? stderr.trim());
  }
  return stdout;
}

const createBiome = (folder: string): Formatter => ({
  name: "Biome",
  async format(file, input) {
    const program = requireFrom(folder).resolve("@biomejs/biome/bin/biome");
    const args = [program, "format", "--colors=off", `--stdin-file-path=${resolve(file)}`];
    const result = runNode(folder, args, input);
    return /\bnot (?:formatted|fixed) because\b/.test(result.stderr) ? undefined : getOutput(result);
  },
});

const createVitePlus = (folder: string): Formatter => ({
  name: "Vite+",
  async format(file, input) {
    const program = join(dirname(requireFrom(folder).resolve("vite-plus/package.json")), "bin/vp");
    return getOutput(runNode(folder, [program, "fmt", `--stdin-filepath=${resolve(file)}`], input));
  },
});

const createPrettier = (folder: string): Formatter => ({
  name: "Prettier",
  async format(file, text) {
    // Starting Prettier as a process for each file would take seconds.
    const prettier: typeof Prettier = requireFrom(folder)("prettier");
    const filepath = resolve(file);
    const ignorePath = findUp(folder, ".prettierignore");
    if (ignorePath !== undefined && (await prettier.getFileInfo(filepath, { ignorePath })).ignored) {
      return undefined;
    }

    const settings = await prettier.resolveConfig(filepath, { editorconfig: true });
    return prettier.format(text, { ...settings, filepath });
  },
});

const requireFrom = (folder: string): NodeJS.Require => createRequire(join(folder, "package.json"));

/** Lists the formatters that the nearest package depends on. A workspace may name them only at its root. */
export function findFormatters(start: string): readonly Formatter[] {
  const folder = resolve(start);
  const { packages } = readManifest(folder);
  const formatters = [
    ...("@biomejs/biome" in packages ? [createBiome(folder)] : []),
    ...("prettier" in packages ? [createPrettier(folder)] : []),
    ...("vite-plus" in packages ? [createVitePlus(folder)] : []),
  ];
  return formatters.length > 0 || dirname(folder) === folder ? formatters : findFormatters(dirname(folder));
}

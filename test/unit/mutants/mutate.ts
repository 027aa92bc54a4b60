/**
 * Loads the simulator with a mutated core, without changing any file on disk. Modules that do not import an edited file
 * are loaded once for all mutants.
 */
import { readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import { build, transform } from "esbuild";
import type { runTrial } from "../../../simulation/simulator/trial.ts";
import { requirePackage } from "../../../simulation/tools/require-package.ts";
import type { Edit } from "./mutant.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const TRIAL = "simulation/simulator/trial.ts";
const COMMON = { format: "cjs", target: "esnext" } as const;

/** The compiled body of a CommonJS module. */
type Body = (require: (name: string) => unknown, module: { exports: unknown }) => void;

interface Source {
  readonly body: Body;
  /** The files that it imports, relative to the project's root. */
  readonly imports: readonly string[];
}

const compile = (code: string, file: string): Body =>
  compileFunction(code, ["require", "module"], { filename: join(ROOT, file) }) as Body;

/** Compiles all files that a trial imports. */
async function readSources(): Promise<ReadonlyMap<string, Source>> {
  const options = { absWorkingDir: ROOT, platform: "node", write: false, outdir: ROOT } as const;
  const { metafile } = await build({ ...options, entryPoints: [TRIAL], bundle: true, metafile: true });
  const files = Object.keys(metafile.inputs);
  const { outputFiles } = await build({ ...options, ...COMMON, entryPoints: files, outbase: ROOT });
  const codes = new Map(outputFiles.map(({ path, text }) => [path, text]));
  return new Map(
    files.map((file) => {
      const imports = metafile.inputs[file]?.imports.filter(({ external }) => external !== true) ?? [];
      const code = codes.get(join(ROOT, file.replace(/\.ts$/, ".js"))) ?? "";
      return [file, { body: compile(code, file), imports: imports.map(({ path }) => path) }];
    }),
  );
}

/** Returns a file's source with its edits applied. Throws if a text to replace does not occur exactly once. */
export async function applyEdits(file: string, edits: readonly Edit[]): Promise<string> {
  let source = await readFile(join(ROOT, file), "utf8");
  for (const { find, replace } of edits.filter((edit) => edit.file === file)) {
    const parts = source.split(find);
    if (parts.length !== 2) {
      throw new Error(`${file} must contain this text once, not ${parts.length - 1} times: ${find}`);
    }
    source = parts.join(replace);
  }
  return source;
}

async function compileEdited(file: string, edits: readonly Edit[]): Promise<Body> {
  const source = await applyEdits(file, edits);
  return compile((await transform(source, { ...COMMON, loader: "ts" })).code, file);
}

/** Returns these files, and all files that import them directly or indirectly. */
function findAffected(files: Iterable<string>, sources: ReadonlyMap<string, Source>): ReadonlySet<string> {
  const touched = new Set(files);
  // The loop also visits the files that it adds.
  for (const file of touched) {
    for (const [other, { imports }] of sources) {
      if (imports.includes(file)) {
        touched.add(other);
      }
    }
  }
  return touched;
}

const unchanged = new Map<string, { exports: unknown }>();
let sources: Promise<ReadonlyMap<string, Source>> | undefined;

/** Returns `runTrial` with these edits applied. */
export async function loadMutant(edits: readonly Edit[]): Promise<typeof runTrial> {
  sources ??= readSources();
  const all = await sources;
  const bodies = new Map<string, Body>();
  for (const { file } of edits) {
    if (!all.has(file)) {
      throw new Error(`no trial imports ${file}`);
    }
    if (!bodies.has(file)) {
      bodies.set(file, await compileEdited(file, edits));
    }
  }
  const touched = findAffected(bodies.keys(), all);
  const changed = new Map<string, { exports: unknown }>();
  const load = (file: string): unknown => {
    const loaded = touched.has(file) ? changed : unchanged;
    const known = loaded.get(file);
    if (known !== undefined) {
      return known.exports;
    }
    const module = { exports: {} };
    loaded.set(file, module);
    const body = bodies.get(file) ?? all.get(file)?.body;
    if (body === undefined) {
      throw new Error(`there is no ${file}`);
    }
    body((name) => (name.startsWith(".") ? load(join(dirname(file), name)) : requirePackage(name)), module);
    return module.exports;
  };
  return (load(TRIAL) as { runTrial: typeof runTrial }).runTrial;
}

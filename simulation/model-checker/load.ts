/**
 * Loads `ModelWorld` with the core, the simulator and the checkers, rewritten so that snapshots can read all their
 * state.
 */
import { readFile } from "node:fs/promises";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import { build, transform } from "esbuild";
import { requirePackage } from "../tools/require-package.ts";
import type { ModelWorld } from "./model-world.ts";
import { open, rewrite } from "./rewrite.ts";
import { ReadableWeakMap } from "./snapshot.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** One edit of a mutant. `find` must occur exactly once in `file`, whose path is relative to the project's root. */
export interface SourceEdit {
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/** The rewritten source of each unedited file. */
const unedited = new Map<string, string>();

async function readContents(path: string, all: readonly SourceEdit[]): Promise<string> {
  const file = relative(ROOT, path).replaceAll("\\", "/");
  const edits = all.filter((edit) => edit.file === file);
  const known = edits.length === 0 ? unedited.get(file) : undefined;
  if (known !== undefined) {
    return known;
  }
  let source = await readFile(path, "utf8");
  for (const { find, replace } of edits) {
    const parts = source.split(find);
    if (parts.length !== 2) {
      throw new Error(`${file} must contain this text once, not ${parts.length - 1} times: ${find}`);
    }
    source = parts.join(replace);
  }
  const contents = rewrite((await transform(source, { loader: "ts", target: "esnext" })).code, file);
  if (edits.length === 0) {
    unedited.set(file, contents);
  }
  return contents;
}

export async function load(edits: readonly SourceEdit[] = []): Promise<typeof ModelWorld> {
  const { outputFiles } = await build({
    absWorkingDir: ROOT,
    entryPoints: ["simulation/model-checker/model-world.ts"],
    bundle: true,
    write: false,
    platform: "node",
    format: "cjs",
    target: "esnext",
    packages: "external",
    plugins: [
      {
        name: "rewrite",
        setup: ({ onLoad }) =>
          onLoad({ filter: /\.ts$/ }, async ({ path }) => ({ contents: await readContents(path, edits) })),
      },
    ],
  });
  const module = { exports: {} as { ModelWorld: typeof ModelWorld } };
  const parameters = ["require", "module", "$open", "WeakMap"];
  const run = compileFunction(`"use strict";${outputFiles[0]?.text}`, parameters, {
    filename: "small-world",
  });
  run(requirePackage, module, open, ReadableWeakMap);
  return module.exports.ModelWorld;
}

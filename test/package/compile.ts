/** Type-checks test projects with the TypeScript versions that users have. */

import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { expect, inject } from "vitest";
import { bin, createProject, ROOT, run } from "./tools.ts";
import { checkInProcess } from "./typescript-api.ts";

/** The package name of the current TypeScript release, or of the previous one, which is much slower. */
export type Compiler = "typescript" | "typescript-api";

/** Runs `tsc` and returns its output, which is empty if there are no errors. */
export function tsc(cwd: string, ...args: string[]): string {
  // Each further thread has its own checker, which resolves the same types again.
  const command = [join(ROOT, "node_modules/typescript/bin/tsc"), "--singleThreaded", ...args];
  const { stdout, stderr, error } = spawnSync(process.execPath, command, { cwd, encoding: "utf8" });
  return `${error ?? ""}${stdout}${stderr}`;
}

/**
 * Runs `wrangler types`. Generating the runtime types takes seconds, so Wrangler gets an earlier project's file for the
 * same compatibility date, and updates it.
 */
export async function generateTypes(folder: string): Promise<void> {
  const file = join(folder, "worker-configuration.d.ts");
  const config = readdirSync(folder).find((name) => name.startsWith("wrangler.")) ?? "";
  const [date = ""] = /\d{4}-\d\d-\d\d/.exec(readFileSync(join(folder, config), "utf8")) ?? [];
  const earlier = join(inject("projects"), `runtime-types-${date}`);
  if (existsSync(earlier)) {
    writeFileSync(file, readFileSync(earlier));
  }
  expect(await run(folder, bin("wrangler"), "types")).toMatchObject({ code: 0 });
  // Renaming is atomic, so other test processes never read a partial file.
  copyFileSync(file, `${file}.copy`);
  renameSync(`${file}.copy`, earlier);
}

const outputCache = new Map<string, string>();

const readTsconfig = (folder: string): string => readFileSync(join(folder, "tsconfig.json"), "utf8");
/** Whether the project has ambient declarations, which would leak into projects that are compiled with it. */
const hasDeclarations = (folder: string): boolean =>
  readdirSync(join(folder, "src")).some((file) => file.endsWith(".d.ts"));

/**
 * Compiles a project together with the projects in `all` that have the same options. Returns the cached compiler output.
 * @param all project folders with the same parent folder
 */
export const compile = (folder: string, all: readonly string[], ...options: string[]): string =>
  compileWith("typescript", folder, all, ...options);

export function compileWith(
  compiler: Compiler,
  folder: string,
  all: readonly string[],
  ...options: string[]
): string {
  const group = hasDeclarations(folder)
    ? [folder]
    : all.filter((other) => !hasDeclarations(other) && readTsconfig(other) === readTsconfig(folder));
  const project = join(dirname(folder), `${group.map((one) => basename(one)).join("-")}.json`);
  const name = [compiler, project, ...options].join(" ");
  const cached = outputCache.get(name);
  if (cached !== undefined) {
    return cached;
  }
  const include = group.map((one) => join(one, "src"));
  writeFileSync(project, JSON.stringify({ extends: join(folder, "tsconfig.json"), include }));
  const output =
    compiler === "typescript"
      ? tsc(dirname(folder), "-p", project, ...options)
      : checkInProcess(project, options);
  outputCache.set(name, output);
  return output;
}

/** Creates a Worker's project with strict compiler options. `code` is its src/index.ts. */
export function createStrictProject(name: string, code: string, compilerOptions: object = {}): string {
  return createProject(name, {
    "src/index.ts": code,
    "tsconfig.json": JSON.stringify({
      compilerOptions: {
        strict: true,
        noEmit: true,
        skipLibCheck: true,
        target: "es2023",
        lib: ["es2023"],
        module: "esnext",
        moduleResolution: "bundler",
        types: ["@cloudflare/workers-types"],
        ...compilerOptions,
      },
    }),
  });
}

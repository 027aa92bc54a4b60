/**
 * Runs local Workers under production's rules (see `workerd/production/entry.ts`) if the environment variable PRODUCTION_RULES names a
 * file. Each violation is appended to that file as one line. Child processes inherit the variable, so their clusters report there too.
 */
import { appendFileSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Plugin } from "esbuild";
import { CACHE as RELEASES } from "../tools/released.ts";
import { type EmulationOptions, VIOLATION_PREFIX } from "./violations.ts";

const EMULATION = fileURLToPath(new URL("workerd/production", import.meta.url));

export const hasProductionRules = (): boolean => Boolean(process.env.PRODUCTION_RULES);

/** Records a line of workerd's output if it reports a violation. */
export function recordViolation(line: string): void {
  const file = process.env.PRODUCTION_RULES;
  const start = line.indexOf(VIOLATION_PREFIX);
  if (file && start >= 0) {
    appendFileSync(file, `${line.slice(start + VIOLATION_PREFIX.length)}\n`);
  }
}

/** Adds the flag for AsyncLocalStorage, which the emulation needs. */
export const addEmulationFlags = (flags: readonly string[]): readonly string[] =>
  hasProductionRules() && !flags.includes("nodejs_als") ? [...flags, "nodejs_als"] : flags;

/** Released code runs without the emulation, because a violation in it cannot be fixed. */
const hasReleasedCode = (entry: string): boolean =>
  entry.startsWith(RELEASES) || readFileSync(entry, "utf8").includes(RELEASES);

/** Wraps each entry point in the emulation. */
export const emulateProduction = (options: EmulationOptions): Plugin => ({
  name: "production-rules",
  setup({ onResolve, onLoad }) {
    // Entry points are absolute paths. A wider filter would call back from esbuild for each of thousands of imports.
    onResolve({ filter: /^(?:\/|\w:).*\.[jt]s$/ }, ({ kind, path }) =>
      kind === "entry-point" && !hasReleasedCode(path)
        ? { path: `${path}?emulated`, namespace: "production", pluginData: path }
        : undefined,
    );
    onLoad({ filter: /./, namespace: "production" }, ({ pluginData: entry }) => ({
      resolveDir: EMULATION,
      contents: `
        import { instrument } from "./entry.ts";
        import * as worker from ${JSON.stringify(entry)};
        export * from ${JSON.stringify(entry)};
        export default instrument(worker, ${JSON.stringify(options)});`,
    }));
  },
});

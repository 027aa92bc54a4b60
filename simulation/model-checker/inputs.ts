/** The search is deterministic, so a world whose inputs are unchanged gives the recorded result again. */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { build } from "esbuild";
import type { WorldSpec } from "./scripts.ts";

/** Returns all code that a search runs, with its libraries and without comments. */
export async function bundleSearchCode(): Promise<string> {
  const { outputFiles } = await build({
    absWorkingDir: join(import.meta.dirname, "../.."),
    entryPoints: ["model-world", "jobs", "scripts"].map((name) => `simulation/model-checker/${name}.ts`),
    outdir: "unused",
    bundle: true,
    write: false,
    minify: true,
    platform: "node",
    format: "esm",
    // These packages have native parts.
    external: ["esbuild", "msgpackr-extract"],
  });
  return outputFiles.map(({ text }) => text).join("");
}

/** Unlike a fingerprint, this hash also changes if an edit affects only one rare order of events. */
export const hashInputs = (code: string, world: WorldSpec): string =>
  createHash("sha256")
    .update(code)
    .update(JSON.stringify({ ...world, about: "" }))
    .digest("hex")
    .slice(0, 12);

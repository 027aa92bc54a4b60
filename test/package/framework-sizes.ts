/** Compares what Onecount adds to a framework's Worker with what it adds to a plain one. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "jsonc-parser";
import { runShell } from "./init-output.ts";

export interface Upload {
  /** Gzipped, as Wrangler reports it. */
  readonly kib: number;
  readonly engines: number;
}

const RATIO_MAX = 1.15;

/** Each copy of the engine contains this text once. */
export const countEngines = (code: string): number => code.split("/watch?feed=").length - 1;

export async function measureUpload(folder: string, flags = ""): Promise<Upload> {
  const out = join(folder, ".wrangler/upload");
  rmSync(out, { recursive: true, force: true });
  const output = await runShell(
    folder,
    `npx --no-install wrangler deploy --dry-run --outdir ${out} ${flags}`,
  );
  const modules = readdirSync(out, { recursive: true, encoding: "utf8" }).filter((name) =>
    /\.m?js$/.test(name),
  );
  return {
    kib: Number(/gzip: ([\d.]+) KiB/.exec(output)?.[1]),
    engines: countEngines(modules.map((name) => readFileSync(join(out, name), "utf8")).join()),
  };
}

/** Bundles a Worker with the project's Wrangler and compatibility settings. */
function measurePlainWorker(folder: string, code: string): Promise<Upload> {
  const plain = join(folder, ".wrangler/plain");
  const { compatibility_date, compatibility_flags } = parse(
    readFileSync(join(folder, "wrangler.jsonc"), "utf8"),
  );
  const config = { name: "plain", main: "index.js", compatibility_date, compatibility_flags };
  mkdirSync(plain, { recursive: true });
  writeFileSync(join(plain, "index.js"), code);
  writeFileSync(join(plain, "wrangler.json"), JSON.stringify(config));
  return measureUpload(folder, `--config ${plain}/wrangler.json`);
}

/**
 * Expects one engine and little other code. Returns the figures.
 * @param before the same site with a limiter that does nothing
 */
export async function checkUpload(folder: string, before: Upload, hasDashboard: boolean): Promise<string> {
  const entry = hasDashboard ? "onecount" : "onecount/core";
  const handler = "{ fetch: () => new Response() }";
  const site = await measureUpload(folder);
  const empty = await measurePlainWorker(folder, `export default ${handler};`);
  const plain = await measurePlainWorker(
    folder,
    `import { createLimiter } from "${entry}";
    ${hasDashboard ? 'import { dashboard } from "onecount/dashboard";' : ""}
    export { KeyOwner } from "${entry}";
    export default createLimiter({ plugins: [${hasDashboard ? "dashboard" : ""}] }).protect(${handler});`,
  );
  const added = site.kib - before.kib;
  const ratio = added / (plain.kib - empty.kib);
  const figures = `${site.kib} KiB gzipped, of which Onecount adds ${added.toFixed(1)}, or ${ratio.toFixed(3)} times what it adds to a plain Worker`;
  assert.deepEqual([before.engines, plain.engines, site.engines], [0, 1, 1], figures);
  assert(ratio <= RATIO_MAX, figures);
  return figures;
}

/**
 * Runs a project directly in workerd, for tests that are not about Wrangler. `wrangler dev` takes ten
 * times as long to start, and its file watcher uses CPU while it runs.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse as parseJson } from "jsonc-parser";
import { parse as parseToml } from "smol-toml";
import { runWorkers, type WorkerSpec, type WorkersOptions } from "../cluster/workers.ts";
import type { DevServer } from "./tools.ts";

/** The Worker that a project's configuration describes. */
function readWorkerSpec(folder: string, variables: object): WorkerSpec {
  const [toml, json] = [join(folder, "wrangler.toml"), join(folder, "wrangler.jsonc")];
  const config = existsSync(toml)
    ? parseToml(readFileSync(toml, "utf8"))
    : parseJson(readFileSync(json, "utf8"));
  const main = JSON.stringify(join(folder, config.main));
  return {
    code: `export * from ${main};\nexport { default } from ${main};\n`,
    variables: { ...config.vars, ...variables },
    compatibilityDate: config.compatibility_date,
    compatibilityFlags: config.compatibility_flags ?? [],
    classes: config.migrations?.[0].new_sqlite_classes ?? Object.keys(config.exports),
    isBound: config.durable_objects !== undefined,
  };
}

/**
 * Starts a project. As under Wrangler, its Durable Objects keep their storage between runs.
 * @param variables variables to add to those in the project's configuration
 */
export async function startInWorkerd(
  folder: string,
  variables: object = {},
  options: WorkersOptions = {},
): Promise<DevServer> {
  const lines: string[] = [];
  const { urls, stop } = await runWorkers(
    { site: readWorkerSpec(folder, variables) },
    { ...options, storageFolder: join(folder, "stored"), onOutput: (line) => lines.push(line) },
  );
  return { url: urls.site ?? "", printed: () => lines.join("\n"), stop };
}

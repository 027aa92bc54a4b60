/** Creates a minimal Worker in a directory that has none. */
import { existsSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { fail } from "../terminal/run.ts";
import { type FileChange, readTextIfExists } from "./files.ts";
import { generateEntry } from "./new-entry.ts";

const CONFIG_FILE = "wrangler.jsonc";

/**
 * Astro's adapter generates a configuration on every build, based on the project's own if there is one.
 * `entry` is the main module that it deploys.
 */
const ASTRO = { adapter: "@astrojs/cloudflare", entry: "@astrojs/cloudflare/entrypoints/server" } as const;

/** Recent enough for a Worker to find its own Durable Objects without a binding. */
const COMPATIBILITY_DATE = "2026-01-01";

export interface NewProject {
  /** The path of the configuration file. `config` is its content before the limiter is added. */
  readonly file: string;
  readonly config: Readonly<Record<string, unknown>>;
  readonly entry: FileChange;
}

/**
 * Exits with a one-line error if the directory holds an existing project that Wrangler must first turn into a
 * Worker.
 */
export function scaffoldProject(folder: string): NewProject {
  const noConfigMessage = `there is no ${CONFIG_FILE}, wrangler.json or wrangler.toml here or in a folder above`;
  const text = readTextIfExists(join(folder, "package.json"));
  if (text === undefined) return fail(`${noConfigMessage}, and no package.json here`);
  const manifest = parseManifest(text);
  const isAstro = isTable(manifest.dependencies) && ASTRO.adapter in manifest.dependencies;
  const existingSource = ["src", "app", "pages", "public", "index.html"].find((name) =>
    existsSync(join(folder, name)),
  );
  const hasBuildScript = isTable(manifest.scripts) && manifest.scripts.build !== undefined;
  if (!isAstro && (existingSource !== undefined || hasBuildScript))
    return fail(
      `${noConfigMessage}; \`npx wrangler setup\` makes a Worker of this project, and then this command limits it`,
    );
  const entry = generateEntry(folder, isAstro ? { from: ASTRO.entry } : "hello");
  const $schema = "node_modules/wrangler/config-schema.json";
  return {
    file: join(folder, CONFIG_FILE),
    config: {
      $schema,
      name: toWorkerName(manifest.name, folder),
      main: entry.main,
      compatibility_date: COMPATIBILITY_DATE,
    },
    entry: { file: join(folder, entry.main), before: undefined, after: entry.text },
  };
}

export function parseManifest(text: string): Readonly<Record<string, unknown>> {
  try {
    const manifest: unknown = JSON.parse(text);
    return isTable(manifest) ? manifest : {};
  } catch {
    // npm reports an invalid package.json itself.
    return {};
  }
}

/** Returns a name that Wrangler accepts: letters, digits and dashes. */
function toWorkerName(name: unknown, folder: string): string {
  const rawName = typeof name === "string" ? name.replace(/^@[^/]*\//, "") : basename(resolve(folder));
  const sanitized = rawName
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, "-")
    .replace(/^-|-$/g, "");
  return sanitized.slice(0, 54) || "worker";
}

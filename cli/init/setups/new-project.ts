/** Creates a minimal Worker in a directory that has none. */
import { existsSync } from "node:fs";
import { basename, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { ConfigFile } from "../../config/config-file.ts";
import type { FileChange } from "../../config/edit/files.ts";
import { readManifest } from "../../config/manifest.ts";
import { listEntries, listFolders } from "../../config/project-files.ts";
import type { WranglerFeatures } from "../../config/wrangler-version.ts";
import { MIN_NODE } from "../../terminal/node-version.ts";
import { generateEntry, type PackageUse } from "../code/new-entry.ts";
import { MINIFY_SETTINGS } from "../config/minify.ts";
import { refuse } from "../refusal.ts";
import { planNewGitignore } from "../secrets/local-secret.ts";
import { rejectNuxtWithoutConfig } from "./nuxt.ts";

const CONFIG_FILE = "wrangler.jsonc";
const SCHEMA = "node_modules/wrangler/config-schema.json";

/**
 * Astro's adapter generates a configuration on every build, based on the project's own if there is one.
 * `entry` is the main module that it deploys. Versions before `since` build a `_worker.js` instead.
 */
export const ASTRO = {
  adapter: "@astrojs/cloudflare",
  entry: "@astrojs/cloudflare/entrypoints/server",
  since: 13,
} as const;

export function hasAstroEntry(folder: string): boolean {
  const range = readManifest(folder).packages[ASTRO.adapter];
  return range !== undefined && !(Number(/\d+/.exec(String(range))?.[0]) < ASTRO.since);
}

export interface NewProject {
  /** The configuration file before the limiter is added. */
  readonly source: ConfigFile;
  readonly entry: FileChange;
}

/** Hidden files, such as Yarn's .pnp.cjs, belong to tools. */
const PROJECT_FILE = /^[^.].*\.(?:[cm]?[jt]sx?|html|py|rs|go|vue|svelte|astro)$/;

/** Plans a Worker in the current folder. Refuses if the folder holds a project that is not a Worker yet. */
export function scaffoldProject(use: PackageUse, features: WranglerFeatures): NewProject {
  const problem = `there is no ${CONFIG_FILE}, wrangler.json or wrangler.toml in this folder or above it`;
  if (!existsSync("package.json")) {
    refuse(
      `${problem}, and no package.json here`,
      "Run init in your Worker's folder. To start a new Worker here, first run: npm init -y",
    );
  }
  rejectNuxtWithoutConfig();
  const { name, scripts } = readManifest(".");
  const isAstro = hasAstroEntry(".");
  const hasCode =
    scripts.build !== undefined ||
    ["src", "app", "pages", "public"].some((folder) => existsSync(folder)) ||
    listFolders(".").some((folder) => listEntries(folder).some((entry) => PROJECT_FILE.test(entry.name)));
  if (!isAstro && hasCode) {
    refuse(
      problem,
      "This project is not a Worker yet. Run `npx wrangler setup` to make it one, and run init again.",
    );
  }
  const entry = generateEntry("", isAstro ? { from: ASTRO.entry } : "hello", use);
  const config = {
    $schema: SCHEMA,
    name: toWorkerName(name),
    main: entry.main,
    compatibility_date: features.compatibilityDate,
    // Astro builds with Vite, which ignores these settings.
    ...(!isAstro && MINIFY_SETTINGS),
  };
  return {
    source: { file: CONFIG_FILE, format: "json", config, rulesIn: undefined, findPosition: () => undefined },
    entry: { file: entry.main, before: undefined, after: entry.text },
  };
}

const NODE_VERSION_FILE = ".node-version";

/** Plans the files for the tools around a new Worker. Workers Builds would otherwise use a Node that is too old for the package. */
export function planToolFiles(): readonly FileChange[] {
  // An Astro project is not new, and may depend on its version of Node.
  const keepsNode = hasAstroEntry(".") || [NODE_VERSION_FILE, ".nvmrc"].some((name) => existsSync(name));
  const version = { file: NODE_VERSION_FILE, before: undefined, after: `${Number.parseInt(MIN_NODE, 10)}\n` };
  return [...planNewGitignore(), ...(keepsNode ? [] : [version])];
}

/** Whether a configuration begins with exactly the settings that `scaffoldProject` writes for a new Worker. */
export function isScaffolded({ file, config }: ConfigFile): boolean {
  const { name, main, compatibility_date } = config;
  const expected = Object.entries({ $schema: SCHEMA, name, main, compatibility_date, ...MINIFY_SETTINGS });
  return (
    basename(file) === CONFIG_FILE &&
    isDeepStrictEqual(Object.entries(config).slice(0, expected.length), expected)
  );
}

/** Returns a name that Wrangler accepts: letters, digits and dashes. */
function toWorkerName(name: unknown): string {
  const rawName = typeof name === "string" ? name.replace(/^@[^/]*\//, "") : basename(resolve("."));
  const sanitized = rawName
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, "-")
    .replace(/^-|-$/g, "");
  return sanitized.slice(0, 54) || "worker";
}

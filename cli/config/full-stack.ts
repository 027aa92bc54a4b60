/** Recognizes full-stack frameworks, and describes how `init` wraps the output of Next.js, SvelteKit and Nuxt. */

import { dirname, join, posix, resolve } from "node:path";
import type { ConfigFile } from "./config-file.ts";
import { readTextIfExists } from "./edit/files.ts";
import { isFile, readManifest } from "./manifest.ts";
import { readScopes, type Scope } from "./worker-config.ts";

/** The module that applies the limiter to the framework's Worker. */
export const WRAPPER = "worker.js";
/** The script that puts the wrapper in place of the generated main module. */
export const WRAP_FILE = "wrap-worker.mjs";
/** The entry from which the limiter's module imports `createLimiter` and its plug-ins. */
export const SITE_ENTRY = "onecount/site";
/** The plug-ins that the entry `onecount` includes, and that a site has to list. */
export const PRESET_PLUGINS: readonly string[] = ["metrics", "usage", "accuracy"];

export interface Framework {
  readonly name: string;
  readonly package: string;
  /** The main module that the build generates. */
  readonly output: string;
  /**
   * Set if the build overwrites or ignores another `main`. The output's relative imports still resolve from this
   * path, and it is outside the public assets.
   */
  readonly movedOutput?: string;
  /** True if the build may copy Wrangler's configuration into the folder of its output. */
  readonly copiesConfig?: true;
  /** The file that the build writes last, if that is not its main module. */
  readonly lastOutput?: string;
  /** The usual folder for server code that several routes share. */
  readonly sharedFolder: string;
}

export const NUXT_OUTPUT = ".output/server/index.mjs";

const FRAMEWORKS: readonly Framework[] = [
  { name: "Next.js", package: "@opennextjs/cloudflare", output: ".open-next/worker.js", sharedFolder: "lib" },
  {
    name: "SvelteKit",
    package: "@sveltejs/adapter-cloudflare",
    output: ".svelte-kit/cloudflare/_worker.js",
    movedOutput: ".svelte-kit/cloudflare-tmp/site.js",
    sharedFolder: "src/lib/server",
  },
  {
    name: "Nuxt",
    package: "nuxt",
    output: NUXT_OUTPUT,
    movedOutput: ".output/server/site.mjs",
    copiesConfig: true,
    lastOutput: ".output/nitro.json",
    sharedFolder: "server/utils",
  },
];

/** Frameworks whose build supplies `main`, and ignores or overwrites the project's own. */
const FRAMEWORK_PACKAGE =
  /^(?:nuxt|nitro|nitropack|@sveltejs\/adapter-cloudflare.*|@opennextjs\/cloudflare|@solidjs\/start|@analogjs\/platform|@astrojs\/cloudflare)$/;

export const findFramework = (packages: object): string | undefined =>
  Object.keys(packages).find((name) => FRAMEWORK_PACKAGE.test(name));

/** Full-stack frameworks whose projects choose the main module. */
const VITE_FRAMEWORK = /^(?:@react-router\/dev|@remix-run\/dev|@tanstack\/\w+-start|vinext)$/;

/** Whether a framework loads the project's routes, which the main module then does not import. */
export const isFullStack = (folder: string): boolean =>
  Object.keys(readManifest(folder).packages).some(
    (name) => FRAMEWORK_PACKAGE.test(name) || VITE_FRAMEWORK.test(name),
  );

/** Returns the text of nuxt.config, without the lines that are comments. */
export const readNuxtConfig = (folder: string): string =>
  ["ts", "js", "mjs"]
    .map((ending) => readTextIfExists(join(folder, `nuxt.config.${ending}`)))
    .join("\n")
    .replace(/^[ \t]*\/\/.*/gm, "");

const NUXT_PRESET = /preset["']?[\s:=]+["']?cloudflare[-_](module|durable|pages)/gi;

/** Returns what Nuxt's preset builds, or `undefined` if that is not clear. The script `build` overrides nuxt.config. */
export function findNuxtTarget(folder: string): "worker" | "pages" | undefined {
  const config = readNuxtConfig(folder);
  if (config.trim() === "") {
    return undefined;
  }
  const [targets = []] = [String(readManifest(folder).scripts.build), config]
    .map((text) => Array.from(text.matchAll(NUXT_PRESET), ([, name]) => (name === "pages" ? name : "worker")))
    .filter((found) => found.length > 0);
  return new Set(targets).size === 1 ? targets[0] : undefined;
}

/** Returns the main module that Nuxt adds to a configuration that has none. */
export function findImplicitMain(folder: string): string | undefined {
  const isStatic = /\bnux[ti] generate\b/.test(String(readManifest(folder).scripts.build));
  return !isStatic && findNuxtTarget(folder) === "worker" ? NUXT_OUTPUT : undefined;
}

/** Returns the project's framework whose build generates this main module. */
export const findGenerator = (folder: string, main: unknown): Framework | undefined =>
  FRAMEWORKS.find(
    (each) => each.output === posix.normalize(String(main)) && each.package in readManifest(folder).packages,
  );

export const hasWrapCommand = ({ buildCommand }: Scope): boolean =>
  String(buildCommand.value).includes(WRAP_FILE);

/** Whether the project has a script that replaces this main module with the wrapper. */
export const hasWrapFile = (folder: string, main: unknown): boolean =>
  findGenerator(folder, main)?.movedOutput !== undefined && isFile(join(folder, WRAP_FILE));

/** Returns the wrapper's path relative to the configuration, if the build command puts it in place of `main`. */
export function findWrapper({ file, config }: ConfigFile, main: string): string | undefined {
  const path = resolve(dirname(file), main);
  // Nuxt copies the configuration into .output/server.
  const root = [".", "../.."].find((each) =>
    FRAMEWORKS.some(
      ({ output, movedOutput }) => movedOutput !== undefined && resolve(dirname(file), each, output) === path,
    ),
  );
  return root !== undefined && readScopes(config).some(hasWrapCommand)
    ? posix.join(root, WRAPPER)
    : undefined;
}

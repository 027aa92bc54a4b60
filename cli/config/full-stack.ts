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
  /** The command that runs the script, if Wrangler may start it in another folder. */
  readonly wrapCommand?: string;
  /** The usual folder for server code that several routes share. */
  readonly sharedFolder: string;
}

const NUXT_OUTPUT = ".output/server/index.mjs";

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
    // Nuxt previews and deploys with `wrangler --cwd .output`.
    wrapCommand: `node -e "import(fs.existsSync('nitro.json') ? '../${WRAP_FILE}' : './${WRAP_FILE}')"`,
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

/** Returns the main module that Nuxt adds to a configuration that has none. */
export function findImplicitMain(folder: string): string | undefined {
  const text = ["ts", "js", "mjs"]
    .map((ending) => readTextIfExists(join(folder, `nuxt.config.${ending}`)))
    .join("\n");
  const isStatic = /\bnux[ti] generate\b/.test(String(readManifest(folder).scripts.build));
  return !isStatic && /\bpreset:\s*["']cloudflare[-_](?:module|durable)["']/.test(text)
    ? NUXT_OUTPUT
    : undefined;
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

/** Builds Workers the way users do: from the packed package, in a project that `init` creates. */
import { execFile } from "node:child_process";
import { cp, mkdir, readFile, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { parse } from "jsonc-parser";
import { MINIFY_SETTINGS } from "../../cli/init/config/minify.ts";
import { ROOT } from "../../scripts/entries.ts";
import type { RuleTable } from "../../shared/rules/parsing/rule-table.ts";

/** Large packages that projects get as links to this repository's copies. */
const LINKED_PACKAGES = ["wrangler", "hono", "hono-rate-limiter", "@upstash/ratelimit", "@upstash/redis"];

const ENVIRONMENT = { ...process.env, CLOUDFLARE_CF_FETCH_ENABLED: "false", WRANGLER_SEND_METRICS: "false" };

const run = async (cwd: string, command: string, ...args: string[]): Promise<string> =>
  (await promisify(execFile)(command, args, { cwd, env: ENVIRONMENT })).stdout;

const INSTALL_FLAGS = ["--prefer-offline", "--no-audit", "--no-fund"];

/**
 * Copies another version of the source into `folder`, and installs its own dependencies, because its build may need
 * packages that this repository no longer has. Returns the copy's path.
 */
async function prepareCheckout(folder: string, source: string): Promise<string> {
  const checkout = join(folder, "checkout");
  await cp(source, checkout, { recursive: true });
  await run(checkout, "npm", "ci", ...INSTALL_FLAGS);
  return checkout;
}

/**
 * Packs the package and installs it in `folder`, where projects in subfolders find it.
 * @param source another version of the source, to pack in place of this repository.
 */
export async function installPackage(folder: string, source: string = ROOT): Promise<void> {
  const checkout = source === ROOT ? ROOT : await prepareCheckout(folder, source);
  const printed = await run(checkout, "npm", "pack", "--silent", "--pack-destination", folder);
  const tarball = join(folder, printed.trim().split("\n").at(-1) ?? "");
  await writeFile(join(folder, "package.json"), '{ "private": true }\n');
  await run(folder, "npm", "install", ...INSTALL_FLAGS, tarball);
  for (const name of LINKED_PACKAGES) {
    const link = join(folder, "node_modules", name);
    await mkdir(dirname(link), { recursive: true });
    await symlink(join(ROOT, "node_modules", name), link);
  }
}

/** The fields of a project's wrangler.jsonc that the benchmarks read. */
export interface ProjectConfig {
  readonly main: string;
  readonly compatibility_date: string;
  readonly compatibility_flags?: readonly string[];
  readonly vars?: { readonly RULES: RuleTable };
}

export const readConfig = async (project: string): Promise<ProjectConfig> =>
  parse(await readFile(join(project, "wrangler.jsonc"), "utf8"));

/** Runs `onecount init` in a new subfolder of the installation. Returns the project's path. */
export async function initProject(folder: string, name: string, ...flags: string[]): Promise<string> {
  const project = join(folder, name);
  await mkdir(project);
  await writeFile(join(project, "package.json"), '{ "name": "site", "private": true }\n');
  await run(project, join(folder, "node_modules/.bin/onecount"), "init", "--yes", "--no-verify", ...flags);
  return project;
}

/** Removes the `minify` and `keep_names` that `init` has set, so that Wrangler's defaults apply. Returns the project's path. */
export async function removeMinifySettings(project: string): Promise<string> {
  const settings = Object.entries(await readConfig(project)).filter(([name]) => !(name in MINIFY_SETTINGS));
  await writeFile(join(project, "wrangler.jsonc"), JSON.stringify(Object.fromEntries(settings)));
  return project;
}

/** Creates a project that consists of one module. Returns its path. */
export async function writeProject(
  folder: string,
  name: string,
  code: string,
  compatibilityDate: string,
): Promise<string> {
  const project = join(folder, name);
  await mkdir(project);
  await writeFile(join(project, "index.js"), code);
  const config = { name: "site", main: "index.js", compatibility_date: compatibilityDate };
  await writeFile(join(project, "wrangler.jsonc"), JSON.stringify(config));
  return project;
}

export interface Upload {
  /** The path of the bundled module. */
  readonly file: string;
  /** The compressed size, as Wrangler reports it. */
  readonly gzipKib: number;
}

/** Bundles a project with `wrangler deploy --dry-run`. */
export async function bundleProject(project: string, outdir: string = join(project, "out")): Promise<Upload> {
  const wrangler = join(ROOT, "node_modules/.bin/wrangler");
  const printed = await run(project, wrangler, "deploy", "--dry-run", "--outdir", outdir);
  const gzipKib = Number(/gzip: ([\d.]+) KiB/.exec(printed)?.[1]);
  if (!(gzipKib > 0)) {
    throw new Error(`Wrangler did not report the size of the bundle: ${printed}`);
  }
  return { file: join(outdir, "index.js"), gzipKib };
}

/**
 * Bundles a Worker with the project's own Wrangler, before and after the changes. It uses a copy of the
 * configuration in a temporary folder, so it runs no build command and leaves no file in the project.
 */

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { readConfigFile } from "../config/config-file.ts";
import { writeChanges } from "../config/edit/files.ts";
import { findInstalledPackage, findUp, isFile } from "../config/manifest.ts";
import type { Config } from "../config/worker-config.ts";
import { isCfConfig } from "../config/wrangler-files.ts";
import { listMainModules } from "./code/entries.ts";
import type { InitPlan } from "./project.ts";
import { PROXY_ADVICE, refuse } from "./refusal.ts";

const TIMEOUT_MS = 120_000;

/** Writes the changes, and undoes them if they break the build. Returns a sentence about the verification. */
export function writeAndVerify({ folder, configs: own, client, changes, wrapsBuild }: InitPlan): string {
  const configs = client === undefined ? own : [...own, client];
  const installed = findInstalledPackage(folder, "wrangler");
  const wrangler = installed && join(installed, "bin/wrangler.js");
  // `cf build` would run the project's own build, and write into the project.
  if (configs.some(isCfConfig)) {
    if (findInstalledPackage(folder, "cf") !== undefined) {
      requirePackage(folder);
    }
    writeChanges(changes);
    return "The configuration was evaluated and checked. To verify that the Worker still bundles, run: npx cf build";
  }
  if (wrangler === undefined || !isFile(wrangler)) {
    writeChanges(changes);
    return "The result was not verified, because Wrangler is not installed.";
  }
  requirePackage(folder);
  if (wrapsBuild) {
    writeChanges(changes);
    return "The configuration was checked. The Worker was not bundled, because that needs your framework's build.";
  }
  const bundledBefore = (file: string): boolean =>
    isFile(file) &&
    listMainModules(readConfigFile(file).config).length > 0 &&
    bundleWorker(wrangler, file).length === 0;
  const [hasBaseline, hasClientBaseline] = [
    own.some(bundledBefore),
    client !== undefined && bundledBefore(client),
  ];
  const undo = writeChanges(changes);
  let errors: readonly (readonly string[])[];
  try {
    errors = configs.map((file) => bundleWorker(wrangler, file));
  } catch (error) {
    undo();
    throw error;
  }
  const after = errors.flat();
  if (after.length === 0) {
    return "Verified: Wrangler bundles the Worker.";
  }
  // Some projects need their own build, for example for virtual modules. Unless the Worker bundled before,
  // errors say nothing about the changes, except those that name this package.
  const added = errors.flatMap((list, index) =>
    list.filter(
      (error) =>
        (index < own.length ? hasBaseline : hasClientBaseline) || /["/]onecount["/]/.test(summarize(error)),
    ),
  );
  if (added.length === 0) {
    return `The result was not verified, because Wrangler cannot bundle this project by itself (${summarize(after[0] ?? "")}). Run your own build.`;
  }
  undo();
  return refuse(
    "the changes broke the build, so they were undone",
    `${added.join("\n\n")}\n\n${PROXY_ADVICE}`,
  );
}

function requirePackage(folder: string): void {
  if (findInstalledPackage(folder, "onecount") === undefined) {
    refuse(
      `the package onecount is not installed in ${resolve(folder)}, so the Worker could not import it`,
      "Add it to that project's dependencies, and run init again.",
    );
  }
}

/** The rest of an error is a code excerpt. */
const summarize = (error: string): string => error.split("\n", 1)[0] ?? "";

/** Bundles each main module of a configuration. Returns Wrangler's errors. */
function bundleWorker(wrangler: string, file: string): readonly string[] {
  const { config } = readConfigFile(file);
  const scratch = mkdtempSync(join(tmpdir(), "onecount-verify-"));
  try {
    mkdirSync(join(scratch, "assets"));
    // Wrangler resolves aliases that name packages from the configuration's folder.
    const manifest = findUp(dirname(file), "node_modules/onecount/package.json");
    if (manifest !== undefined) {
      symlinkSync(dirname(dirname(manifest)), join(scratch, "node_modules"), "junction");
    }
    writeFileSync(join(scratch, "wrangler.json"), JSON.stringify(relocate(config, resolve(dirname(file)))));
    return listMainModules(config).flatMap(({ places: [at = []] }) =>
      runDryDeploy(wrangler, scratch, at[0] === "env" ? ["--env", at[1] ?? ""] : []),
    );
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Makes the paths of a configuration absolute, and removes the settings that build something other than the code. */
function relocate(
  { build: _build, containers: _containers, site: _site, ...config }: Config,
  folder: string,
): Config {
  const toAbsolute = (path: unknown): unknown => (typeof path === "string" ? resolve(folder, path) : path);
  const mapValues = (table: Config, map: (value: unknown) => unknown): Config =>
    Object.fromEntries(Object.entries(table).map(([key, value]) => [key, map(value)]));
  const { main, tsconfig, base_dir, alias, assets, env } = config;
  return {
    ...config,
    main: toAbsolute(main),
    tsconfig: toAbsolute(tsconfig),
    base_dir: toAbsolute(base_dir),
    ...(isTable(alias) && {
      alias: mapValues(alias, (path) => (String(path).startsWith(".") ? toAbsolute(path) : path)),
    }),
    ...(isTable(assets) && { assets: { ...assets, directory: "assets" } }),
    ...(isTable(env) && {
      env: mapValues(env, (table) => (isTable(table) ? relocate(table, folder) : table)),
    }),
  };
}

function runDryDeploy(wrangler: string, cwd: string, flags: readonly string[]): readonly string[] {
  const { CLOUDFLARE_ENV: _env, ...inherited } = process.env;
  const args = [wrangler, "deploy", "--dry-run", "--config", "wrangler.json", "--outdir", "out", ...flags];
  const { status, stderr, error } = spawnSync(process.execPath, args, {
    cwd,
    encoding: "utf8",
    stdio: ["ignore", "ignore", "pipe"],
    timeout: TIMEOUT_MS,
    env: {
      ...inherited,
      WRANGLER_SEND_METRICS: "false",
      WRANGLER_SEND_ERROR_REPORTS: "false",
      // Printing the banner involves a check for updates.
      WRANGLER_HIDE_BANNER: "true",
      WRANGLER_LOG: "error",
      WRANGLER_LOG_PATH: join(cwd, "wrangler.log"),
    },
  });
  if (status === 0) {
    return [];
  }
  const errors = stripVTControlCharacters(stderr ?? "")
    .replace(/^.*Logs were written to.*$/m, "")
    .split(/^\s*\S* ?\[ERROR\] /m)
    .map((text) => text.trim())
    .filter((text) => text !== "" && !/^Build failed with \d+ errors?:?$/.test(text));
  return errors.length > 0 ? errors : [error?.message ?? `Wrangler exited with code ${status}`];
}

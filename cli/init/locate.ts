/** Finds the configuration that `init` changes. In a monorepo, the user chooses it. */
import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { escapeUnsafe } from "../../shared/quote.ts";
import { readTextIfExists } from "../config/edit/files.ts";
import { readManifest } from "../config/manifest.ts";
import {
  findOwnConfig,
  listConfigsBelow,
  listNamedConfigs,
  OBJECTS_FOLDER,
  PROXY_FOLDER,
} from "../config/project-files.ts";
import { quotePath } from "../config/tool.ts";
import { findGeneratedConfig, findProjectConfig } from "../config/wrangler-files.ts";
import { ask, canAsk } from "../terminal/prompt.ts";
import { INIT_COMMAND, refuse } from "./refusal.ts";

/** Returns the path of a configuration, or `undefined` if the current folder has no Worker. */
export async function locateConfig(mayAsk: boolean): Promise<string | undefined> {
  const own = findOwnConfig(".");
  const found = findProjectConfig(".");
  // Ignore a generated configuration: the next build would overwrite any change to it.
  const read = found === undefined || found === findGeneratedConfig(".") ? undefined : relative("", found);
  const isRoot = isWorkspaceRoot();
  const below = own === undefined || isRoot ? listConfigsBelow(".").filter((file) => !isCompanion(file)) : [];
  if (below.length > 0) {
    return chooseWorker([...(own === undefined ? [] : [own]), ...below], mayAsk);
  }
  if (read !== undefined) {
    const isOtherProject = own === undefined ? existsSync("package.json") : resolve(own) !== found;
    if (!isOtherProject) {
      return read;
    }
    return refuse(
      `in this folder Wrangler reads ${read}, which belongs to a parent folder`,
      `Name the configuration to change:\n\n${formatCommands([...(own === undefined ? [] : [own]), read])}`,
    );
  }
  const named = listNamedConfigs(".");
  if (named.length > 0) {
    refuse(
      `there is no wrangler.jsonc, wrangler.json or wrangler.toml here, only ${named.join(", ")}`,
      "If that is an example, copy it to one of these names and run init again. If you deploy it as it is, name it\nwith --config.",
    );
  }
  if (isRoot) {
    refuse(
      "this is the root of a monorepo, and none of its folders has a Worker",
      "Run init in the package that is to be the Worker.",
    );
  }
  const { packages } = readManifest(".");
  if ("cf" in packages && !("wrangler" in packages)) {
    refuse(
      "this project uses cf, but has no Worker yet",
      "Create one with npx cf init, and run init again in its folder.",
    );
  }
  return undefined;
}

/** pnpm also keeps the settings of a single package in pnpm-workspace.yaml. */
const isWorkspaceRoot = (): boolean =>
  readManifest(".").hasWorkspaces ||
  /^packages:\s*(?:#.*\s*)*(?:\[|-)(?!\s*["']?\.["']?\s*(?:\]|$(?!\s*-)))/m.test(
    readTextIfExists("pnpm-workspace.yaml") ?? "",
  );

/** Whether `init` created this Worker for the one in the parent folder. */
const isCompanion = (file: string): boolean =>
  [PROXY_FOLDER, OBJECTS_FOLDER].some((name) => {
    const parent = dirname(dirname(file));
    return dirname(file) === join(parent, name) && findOwnConfig(parent) !== undefined;
  });

async function chooseWorker(files: readonly string[], mayAsk: boolean): Promise<string> {
  if (!mayAsk || !canAsk()) {
    return refuse("init needs to know which Worker to limit", formatWorkerList(files));
  }
  console.log(files.map((file, index) => `  ${index + 1}. ${escapeUnsafe(file)}`).join("\n"));
  const answer = await ask(`Which Worker do you want to limit? [1-${files.length}] `);
  return files[Number(answer) - 1] ?? refuse("no Worker was chosen", formatWorkerList(files));
}

export const formatWorkerList = (files: readonly string[]): string =>
  `To limit one of the Workers in this repository, run its command:\n\n${formatCommands(files)}`;

const formatCommands = (files: readonly string[]): string =>
  files.map((file) => `  ${INIT_COMMAND} --config ${quotePath(file)}`).join("\n");

/**
 * Names the files of `onecount secrets`. They are in the home folder, so that they are neither committed nor
 * published as static assets.
 */
import { relative } from "node:path";
import { quoteForShell, quotePath, type Target } from "./tool.ts";
import { findProjectConfig } from "./wrangler-files.ts";

type Named = Partial<Pick<Target, "workerName" | "env">>;

const getBaseName = ({ workerName, env }: Named): string =>
  (workerName ?? env ?? "worker").replace(/[^\w-]/g, "-");

/** This file keeps every value that was generated for the Worker. It is never uploaded. */
export const getBackupName = (target: Named): string => `${getBaseName(target)}.secrets`;

/** This file has only the secrets that the deployed Worker lacks. */
export const getUploadName = (target: Target): string => `${getBaseName(target)}.new-secrets.json`;

/** PowerShell on Windows passes `~` on unexpanded, but every supported shell expands `$HOME`. */
export const formatSecretsFileFlag = (target: Target): string =>
  `--secrets-file "$HOME/${getUploadName(target)}"`;

/** Returns the command that writes both files, to be run in the folder `root`. */
export function formatSecretsCommand(root: string, { file, env }: Target, names: readonly string[]): string {
  const isDefault = relative(findProjectConfig(root) ?? root, file) === "";
  return [
    "npx --no-install onecount secrets",
    ...names,
    ...(isDefault ? [] : ["--config", quotePath(relative(root, file))]),
    ...(env === undefined ? [] : ["--env", quoteForShell(env)]),
  ].join(" ");
}

/** Returns the command that adds the missing secrets to the deployed Worker. */
export const formatUploadCommand = (root: string, target: Target, names: readonly string[]): string =>
  `${formatSecretsCommand(root, target, names)} --upload`;

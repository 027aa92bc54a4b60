/** Makes Vite's development server start the limiter's Worker beside the application. */
import { dirname, relative, sep } from "node:path";
import type { FileChange } from "../../config/edit/files.ts";
import { applyEdits } from "../../config/edit/layout.ts";
import { DEV_ONLY_SINCE } from "../../config/vite.ts";
import { isAtLeast, readVitePluginVersion } from "../../config/wrangler-version.ts";
import { findPluginCalls } from "../../source/vite-plugin.ts";
import { planListOption } from "./dashboard-edit.ts";

export interface ViteConfig {
  readonly file: string;
  /** True if it already names the limiter's configuration. */
  readonly startsLimiter: boolean;
  /** The edit that adds the limiter, or `undefined` if `init` cannot make it. */
  readonly change: FileChange | undefined;
}

/** @param folder the folder of the application's Worker */
export function readViteConfig(folder: string, limiterFile: string): ViteConfig | undefined {
  const found = findPluginCalls(folder);
  if (found === undefined) {
    return undefined;
  }
  const { file, text: before, calls } = found;
  const configPath = relative(dirname(file), limiterFile).split(sep).join("/");
  const [call, other] = calls;
  // Vite's build of the limiter would lack the guard for Workers Builds.
  const item = `{ configPath: ${JSON.stringify(configPath)}, devOnly: true }`;
  const hasDevOnly = isAtLeast(readVitePluginVersion(dirname(file)) ?? DEV_ONLY_SINCE, DEV_ONLY_SINCE);
  const edit =
    call && other === undefined && hasDevOnly
      ? planListOption(before, call, "auxiliaryWorkers", item)
      : undefined;
  return {
    file,
    startsLimiter: before.includes(configPath),
    change: edit && { file, before, after: applyEdits(before, [edit]) },
  };
}

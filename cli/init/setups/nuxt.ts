/** Refuses Nuxt projects whose deployment depends on settings that `init` cannot read or edit. */
import { dirname } from "node:path";
import type { ConfigFile } from "../../config/config-file.ts";
import { findImplicitMain, NUXT_OUTPUT, readNuxtConfig } from "../../config/full-stack.ts";
import { readManifest } from "../../config/manifest.ts";
import { readScopes } from "../../config/worker-config.ts";
import { PROXY_ADVICE, refuse } from "../refusal.ts";

/** Call it if the current folder has no Wrangler configuration. */
export function rejectNuxtWithoutConfig(): void {
  if (findImplicitMain(".") === undefined) {
    return;
  }
  refuse(
    "this Worker's settings are in nuxt.config, which init cannot edit",
    `Create a wrangler.jsonc with the "name" and the "compatibility_date" of your Worker, and run init again.
With nitro.cloudflare.deployConfig, Nuxt merges that file with its own settings. Its last build wrote both values to
.output/server/wrangler.json.`,
  );
}

/** Onecount's class and wrapper must fit these settings of Wrangler. */
const CONFLICTING_SETTING = /\bwrangler["']?\s*:.*?\b(new_classes|new_sqlite_classes|no_bundle)\b/s;

export function requireKnownNuxtSettings({ file, config }: ConfigFile): void {
  const folder = dirname(file);
  if (!("nuxt" in readManifest(folder).packages)) {
    return;
  }
  const [, setting] = CONFLICTING_SETTING.exec(readNuxtConfig(folder)) ?? [];
  if (setting !== undefined) {
    refuse(
      `nuxt.config sets Wrangler's ${setting.startsWith("new_") ? "migrations" : setting}, and init cannot read or edit that file`,
      `Move that setting to ${file}, and run init again.\n\n${PROXY_ADVICE}`,
    );
  }
  // Pages does not accept the setting `assets`.
  const isWorker = readScopes(config).some(({ main, assets }) => main !== undefined || assets !== undefined);
  if (!isWorker && findImplicitMain(folder) === undefined) {
    refuse(
      "init cannot tell from Nuxt's preset whether this site is a Worker or a Pages project",
      `For a Worker, set "main" to "${NUXT_OUTPUT}" in ${file}, and run init again.
For Pages, set "pages_build_output_dir" to "dist" there, and run init again with --service.`,
    );
  }
}

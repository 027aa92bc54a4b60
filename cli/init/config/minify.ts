/** The Wrangler settings that make a Worker smaller, and its cold start faster. */
import type { Config } from "../../config/worker-config.ts";

/** `init` writes these into the configurations that it creates. It only suggests them for an existing one. */
export const MINIFY_SETTINGS = { minify: true, keep_names: false } as const;

/** Suggests the settings that a configuration does not mention. A value that the user has chosen is respected. */
export function suggestMinifySettings(file: string, config: Config): readonly string[] {
  const missing = Object.entries(MINIFY_SETTINGS).filter(([name]) => config[name] === undefined);
  if (missing.length === 0 || config.no_bundle === true) {
    return [];
  }
  const settings = missing.map(([name, value]) => `${name} to ${value}`).join(" and ");
  return [
    `Optional: for a faster cold start, set ${settings} in ${file}. Skip this if your code reads the names of its functions or classes.`,
  ];
}

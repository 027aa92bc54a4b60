/** Warns when Workers Cache stands in front of the limiter. */
import { quote } from "../../../shared/quote.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import type { Warning } from "../warnings.ts";

/**
 * The paths of the warnings are relative to the top level of the configuration. A setting that several
 * environments inherit is reported once.
 */
export function findCacheWarnings(scopes: readonly Scope[], code: CodeAnalysis): readonly Warning[] {
  const warnings = scopes.flatMap((scope) => findInScope(scope, code));
  return [
    ...new Map(warnings.map((warning) => [JSON.stringify([warning.at, warning.text]), warning])).values(),
  ];
}

function findInScope({ cache }: Scope, { entrypoints }: CodeAnalysis): readonly Warning[] {
  const { limited = [], internal = [] } = entrypoints ?? {};
  // Caching an entrypoint that the Worker itself calls after the limiter is the recommended setup.
  const declared = [...cache.entrypoints.keys()].filter((name) => !internal.includes(name));
  return [...new Set(["default", ...declared, ...limited])].flatMap((name) => {
    const setting = cache.entrypoints.get(name) ?? cache.all;
    if (setting?.enabled !== true) {
      return [];
    }
    const entrypoint = name === "default" ? "the default entrypoint" : `the entrypoint ${quote(name)}`;
    const text =
      `Workers Cache is enabled for ${entrypoint}. Cache hits skip the limiter, and a response without Cache-Control is ` +
      `cached with one client's quota headers. Set exports.${name} to { type = "worker", cache = { enabled = false } }, and ` +
      "cache in a second entrypoint that your handler calls through ctx.exports";
    return [{ kind: "cached", rule: "RULES", field: "", text, at: setting.at }];
  });
}

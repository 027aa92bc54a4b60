/** Warns when Workers Cache stands in front of the limiter. */
import { quote } from "../../../shared/quote.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import type { Check } from "../context/check-types.ts";
import type { Warning } from "../context/findings.ts";

type Code = "cached";

function findInScope({ cache }: Scope, { entrypoints }: CodeAnalysis): readonly Warning<Code>[] {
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

export const cacheCheck: Check<Code> = {
  codes: {
    cached: {
      topic: "unlimited",
      help: "Disable Workers Cache for this entrypoint, and cache in a second one that your handler calls through `ctx.exports`.",
    },
  },
  run: ({ checked, code }) => ({ warnings: checked.flatMap((scope) => findInScope(scope, code)) }),
};

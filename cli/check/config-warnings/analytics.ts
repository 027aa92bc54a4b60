/** Reports that Onecount writes to the binding ANALYTICS, which an application may have for its own data. */
import type { Binding } from "../../config/other-bindings.ts";
import type { Scope } from "../../config/worker-config.ts";
import { type CodeAnalysis, listApplicationModules } from "../../source/analysis.ts";
import type { Check } from "../context/check-types.ts";
import type { Warning } from "../context/findings.ts";
import { ANALYTICS_ADVICE } from "./analytics-binding.ts";
import { PluginImports } from "./plugins.ts";

type Code = "shared-dataset";

const WRITES =
  "writes a data point to the binding ANALYTICS for each rejection, and for each client that comes close to its limit";

/** Matches the name, except in a declaration of its type. */
const USE = /\bANALYTICS\b(?!\??:\s*AnalyticsEngineDataset\b)/;

/** Lists the datasets for which the configuration does not say whether Onecount may write to them. */
const listUndecidedDatasets = (scopes: readonly Scope[]): readonly Binding[] =>
  scopes
    .flatMap(({ vars, bindings }) => (vars.WRITE_ANALYTICS === undefined ? bindings : []))
    .filter(({ name, kind }) => name === "ANALYTICS" && kind === "analytics_engine_datasets");

/** Checks a Worker that has the metrics plug-in. The paths of the warnings are relative to the file. */
function checkAnalytics(
  scopes: readonly Scope[],
  code: CodeAnalysis,
): { readonly warnings: readonly Warning<Code>[]; readonly notes: readonly string[] } {
  const datasets = listUndecidedDatasets(scopes);
  if (datasets.length === 0) {
    return { warnings: [], notes: [] };
  }
  // Another package may still use the binding.
  if (!listApplicationModules(code).some(({ text }) => USE.test(text))) {
    return { warnings: [], notes: [`Onecount ${WRITES}. ${ANALYTICS_ADVICE}.`] };
  }
  const text = `Onecount ${WRITES}, and your code uses that binding too. ${ANALYTICS_ADVICE}. To share the dataset, set it to "true"`;
  return {
    warnings: datasets.map(({ at }) => ({ kind: "shared-dataset", rule: "", field: "", text, at })),
    notes: [],
  };
}

/** Returns the note of `init`, which also applies to a Worker that adds the plug-in later. */
export const getAnalyticsNotes = (scopes: readonly Scope[]): readonly string[] =>
  listUndecidedDatasets(scopes).length === 0
    ? []
    : [
        `With the plug-in metrics, api or dashboard, or with the entry "onecount", the limiter ${WRITES}. ${ANALYTICS_ADVICE}.`,
      ];

export const analyticsCheck: Check<Code> = {
  codes: {
    "shared-dataset": {
      topic: "setup",
      help: "Set [`WRITE_ANALYTICS`](../operations/monitoring.md#store-rejections-in-analytics-engine).",
    },
  },
  run: ({ checked, code }) => checkAnalytics(new PluginImports(code).mayHaveMetrics ? checked : [], code),
};

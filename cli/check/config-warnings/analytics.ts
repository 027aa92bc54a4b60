/** Reports that Onecount writes to the binding ANALYTICS, which an application may have for its own data. */
import { parseBoolean } from "../../../shared/rules/variables/variables.ts";
import type { Binding } from "../../config/other-bindings.ts";
import type { Scope } from "../../config/worker-config.ts";
import { type CodeAnalysis, listApplicationModules } from "../../source/analysis.ts";
import type { Warning } from "../warnings.ts";

export const ANALYTICS_ADVICE =
  'If the binding belongs to your application, set the variable WRITE_ANALYTICS to "false"';

const WRITES =
  "writes a data point to the binding ANALYTICS for each rejection, and for each client that comes close to its limit";

/** Matches the name, except in a declaration of its type. */
const USE = /\bANALYTICS\b(?!\??:\s*AnalyticsEngineDataset\b)/;

/** True for ANALYTICS if WRITE_ANALYTICS leaves that name to the application. */
export const isIgnoredBinding = (name: string, vars: Scope["vars"]): boolean =>
  name === "ANALYTICS" && parseBoolean(vars.WRITE_ANALYTICS) === false;

/** Lists the datasets for which the configuration does not say whether Onecount may write to them. */
const listUndecidedDatasets = (scopes: readonly Scope[]): readonly Binding[] =>
  scopes
    .flatMap(({ vars, bindings }) => (vars.WRITE_ANALYTICS === undefined ? bindings : []))
    .filter(({ name, kind }) => name === "ANALYTICS" && kind === "analytics_engine_datasets");

/** Checks a Worker that has the metrics plug-in. The paths of the warnings are relative to the file. */
export function checkAnalytics(
  scopes: readonly Scope[],
  code: CodeAnalysis,
): { readonly warnings: readonly Warning[]; readonly notes: readonly string[] } {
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

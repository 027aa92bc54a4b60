/** A Worker without a token sends no metrics, so the dashboard of a Worker that shares its Durable Objects does not show it. */
import { basename, dirname } from "node:path";
import { VIEW_TOKEN_NAMES } from "../../../shared/rules/variables/variable-table.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { getValueAt } from "../../config/edit/config-change.ts";
import { OBJECTS_FOLDER } from "../../config/project-files.ts";
import { readScopes, type Scope } from "../../config/worker-config.ts";
import { findObjectsConfig, getObjectsWorker, readNeighbors } from "../../project/workers.ts";
import type { Check, Findings } from "../context/check-types.ts";
import type { CheckContext } from "../context/context.ts";
import { isIgnoredBinding } from "./analytics-binding.ts";
import { PluginImports } from "./plugins.ts";

type Code = "unreported-metrics";

const TEXT =
  "this Worker shares its Durable Objects, but sends no metrics without a token, so another Worker's dashboard and alerts miss its requests. Run: npx --no-install onecount secrets VIEW_TOKEN --upload. Then list VIEW_TOKEN in secrets.required";

/** The check cannot see a deployed secret, so the configuration has to name it. */
function declaresReader({ config }: ConfigFile, { vars, bindings, at }: Scope): boolean {
  const required = getValueAt(config, [...at.map(String), "secrets", "required"]);
  const declared = [
    ...Object.keys(vars),
    ...bindings.map(({ name }) => name),
    ...(Array.isArray(required) ? required : []),
  ];
  return [...VIEW_TOKEN_NAMES, "ANALYTICS"].some(
    (name) => declared.includes(name) && !isIgnoredBinding(name, vars),
  );
}

function sharesObjects(source: ConfigFile, scope: Scope): boolean {
  const objectsWorker = getObjectsWorker(scope);
  if (objectsWorker === undefined) {
    return readNeighbors(source.file)
      .flatMap(({ config }) => readScopes(config))
      .some((other) => scope.workerName !== undefined && getObjectsWorker(other) === scope.workerName);
  }

  // The Worker that `init` creates for the Durable Objects serves only this application.
  const objects = findObjectsConfig(source);
  return objects === undefined || basename(dirname(objects)) !== OBJECTS_FOLDER;
}

function checkSharedMetrics({ source, checked, code }: CheckContext): Findings<Code> {
  if (!new PluginImports(code).hasMetricsWithoutApi) {
    return {};
  }

  const unreported = checked.filter(
    (scope) => !scope.isPreview && !declaresReader(source, scope) && sharesObjects(source, scope),
  );
  return {
    warnings: unreported.map(({ at }) => ({
      kind: "unreported-metrics",
      rule: "",
      field: "",
      text: TEXT,
      at,
    })),
  };
}

export const sharedMetricsCheck: Check<Code> = {
  codes: {
    "unreported-metrics": {
      topic: "setup",
      help: "Give every Worker that [shares the Durable Objects](../guides/frameworks.md#share-counters-between-workers) a `VIEW_TOKEN`, and list it in `secrets.required`.",
    },
  },
  run: checkSharedMetrics,
};

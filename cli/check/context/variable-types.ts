/** Reports variables of the limiter that are given the wrong type of value or the wrong kind of binding. */

import type { RuleProblem } from "../../../shared/rules/parsing/rule-problem.ts";
import {
  DATASET,
  DURABLE_OBJECT,
  describeType,
  QUEUE,
  SECRET,
  SERVICE,
  type VariableKind,
} from "../../../shared/rules/variables/variable-kinds.ts";
import { API_VARIABLES, VARIABLE_TABLE } from "../../../shared/rules/variables/variable-table.ts";
import { SECRETS_STORE } from "../../config/other-bindings.ts";
import type { Scope } from "../../config/worker-config.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import { ANALYTICS_ADVICE, isIgnoredBinding } from "../config-warnings/analytics-binding.ts";

/** The fields of a configuration that can declare a binding for each type of variable. */
const BINDING_FIELDS = new Map<VariableKind, readonly string[]>([
  [SECRET, [SECRETS_STORE]],
  [DURABLE_OBJECT, ["durable_objects.bindings"]],
  [SERVICE, ["services", "assets", "vpc_services", "vpc_networks", "mtls_certificates"]],
  [DATASET, ["analytics_engine_datasets"]],
  [QUEUE, ["queues.producers"]],
]);

/** The paths of the problems are relative to the top level of the configuration. */
export function findTypeProblems(
  { vars, bindings, at }: Scope,
  code: CodeAnalysis,
): readonly Omit<RuleProblem, "rule">[] {
  return Object.entries(VARIABLE_TABLE).flatMap(([field, kind]) => {
    if (!isRead(field, code) || isIgnoredBinding(field, vars)) {
      return [];
    }
    const advice = kind === DATASET ? `. ${ANALYTICS_ADVICE}` : "";
    const fields = BINDING_FIELDS.get(field === "TRUSTED_PROXIES" ? SECRET : kind);
    const allowed =
      fields === undefined
        ? "a value in vars"
        : `${kind.allowed || "a value in vars or a Secrets Store binding"} (${fields[0]})${advice}`;
    const wrong = bindings
      // An unsafe binding can be of any kind.
      .filter(({ name, kind }) => name === field && kind !== "unsafe.bindings" && !fields?.includes(kind))
      .map(({ kind, at }) => ({ field, found: `a binding in ${kind}`, allowed, at }));
    const value = vars[field];
    if (value === undefined || value === null || kind.accepts(value)) {
      return wrong;
    }
    const found = typeof value === "object" && !Array.isArray(value) ? "an object" : describeType(value);
    return [...wrong, { field, found, allowed: kind.allowed + advice, at: [...at, "vars", field] }];
  });
}

/** A host Worker may use a name for its own purposes, unless the part of the package that reads it is in use. */
function isRead(name: string, { forwards, hasApi }: CodeAnalysis): boolean {
  if (name === "ORIGIN" || name === "ASSETS") {
    return forwards === true;
  }
  return hasApi !== false || !API_VARIABLES.includes(name);
}

export const isInSecretsStore = ({ bindings }: Scope, variable: string): boolean =>
  bindings.some(({ name, kind }) => name === variable && kind === SECRETS_STORE);

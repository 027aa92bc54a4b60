/**
 * Translates between the settings of `cf` and those of Wrangler. Every command works on Wrangler's form, so each check
 * and each plan exists once.
 */

import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import { filterTables } from "../classes.ts";
import { applyConfigChange, type ConfigChange, nestUnderKeys } from "../edit/config-change.ts";
import { SECRETS_STORE } from "../other-bindings.ts";
import type { Config } from "../worker-config.ts";
import type { CfSettings } from "./evaluate.ts";

const toSnakeCase = (name: string): string => name.replace(/[A-Z]/g, "_$&").toLowerCase();
export const toCamelCase = (name: string): string =>
  name.replace(/[_-](\w)/g, (_match, letter: string) => letter.toUpperCase());

const renameKeys = (value: unknown, rename: (name: string) => string): unknown =>
  isTable(value)
    ? Object.fromEntries(Object.entries(value).map(([key, item]) => [rename(key), renameKeys(item, rename)]))
    : value;

/** Wrangler's fields for the kinds of bindings that the limiter can use. Other kinds matter only by their names. */
const BINDING_FIELDS: Readonly<Record<string, readonly string[]>> = {
  "analytics-engine-dataset": ["analytics_engine_datasets"],
  "mtls-certificate": ["mtls_certificates"],
  queue: ["queues", "producers"],
  "secrets-store-secret": [SECRETS_STORE],
  "vpc-network": ["vpc_networks"],
  "vpc-service": ["vpc_services"],
};

function convertBinding(name: string, binding: Config, ownName: unknown): ConfigChange {
  const { type, worker, exportName } = binding;
  const append = (at: readonly string[], value: unknown): ConfigChange => ({ at, value, isItem: true });
  switch (type) {
    case "json":
    case "text":
      return { at: ["vars", name], value: binding.value };
    case "secret":
      return append(["secrets", "required"], name);
    case "assets":
      return { at: ["assets", "binding"], value: name };
    case "worker":
      return append(["services"], { binding: name, service: worker, entrypoint: exportName });
    case "durable-object":
      return append(["durable_objects", "bindings"], {
        name,
        class_name: exportName,
        ...(worker !== ownName && { script_name: worker }),
      });
    default:
      return String(type).startsWith("unsafe:")
        ? append(["unsafe", "bindings"], { name })
        : append(BINDING_FIELDS[String(type)] ?? ["bindings", String(type)], { binding: name });
  }
}

/** @param usesVite the Vite plugin loads only declared secrets. Wrangler's bundler loads all, until one is declared. */
export function toWranglerConfig(
  { accountId, worker = {}, bundler = {} }: CfSettings,
  usesVite: boolean,
): Config {
  const { entrypoint, env, exports = {}, domains = [], triggers, ...others } = worker;
  const { assetsDirectory, ...bundling } = usesVite ? ({} as Config) : bundler;
  const config = {
    ...Object.fromEntries(Object.entries(bundling).map(([key, value]) => [toSnakeCase(key), value])),
    compatibility_flags: [],
    ...(renameKeys(others, toSnakeCase) as Config),
    ...(accountId !== undefined && { account_id: accountId }),
    ...(entrypoint !== undefined && { main: entrypoint }),
    ...(usesVite && { secrets: { required: [] } }),
    exports,
    routes: [
      ...[domains]
        .flat()
        .map((domain) => ({ pattern: isTable(domain) ? domain.hostname : domain, custom_domain: true })),
      ...filterTables(triggers).flatMap(({ type, pattern }) => (type === "fetch" ? [pattern] : [])),
    ],
  };
  return [
    ...(assetsDirectory === undefined ? [] : [{ at: ["assets", "directory"], value: assetsDirectory }]),
    ...Object.entries(Object(env)).map(([name, binding]) =>
      convertBinding(name, Object(binding), worker.name),
    ),
  ].reduce<Config>(applyConfigChange, config);
}

/** Returns the key path in `worker` for a path in one deployment of Wrangler's form. */
export function toCfPath(path: ProblemPath): readonly string[] {
  const [field, ...rest] = path.map(String);
  if (field === undefined) {
    return [];
  }
  if (field === "main") {
    return ["entrypoint"];
  }
  if (field === "exports") {
    return [field, ...rest];
  }
  if (field !== "vars") {
    return [field, ...rest].map(toCamelCase);
  }
  return ["env", ...rest.slice(0, 1), ...(rest.length > 1 ? ["value", ...rest.slice(1)] : [])];
}

/** Translates the change of one deployment into a change of its `worker`. */
export function toCfChange(change: ConfigChange, worker: Config): ConfigChange {
  const { at, value, isItem } = change;
  const bind = (name: unknown, binding: Config): ConfigChange => ({
    at: ["env", String(name)],
    value: binding,
  });
  const { binding, service, entrypoint, name, class_name, script_name = worker.name } = Object(value);
  switch (at.join(".")) {
    case "secrets.required":
      return bind(value, { type: "secret" });
    case "assets.binding":
      return bind(value, { type: "assets" });
    case "services":
      return bind(binding, {
        type: "worker",
        worker: service,
        ...(entrypoint && { exportName: entrypoint }),
      });
    case "durable_objects.bindings":
      return bind(name, { type: "durable-object", worker: script_name, exportName: class_name });
  }
  const [field, variable = "", ...rest] = at;
  if (field !== "vars") {
    return {
      ...change,
      at: toCfPath(at),
      value: field === "exports" ? value : renameKeys(value, toCamelCase),
    };
  }
  if (variable in Object(worker.env)) {
    return { ...change, at: ["env", variable, "value", ...rest] };
  }
  const whole = nestUnderKeys(rest, isItem ? [value] : value);
  return bind(variable, { type: typeof whole === "string" ? "text" : "json", value: whole });
}

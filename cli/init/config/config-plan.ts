/** Plans the changes that a Wrangler configuration needs for the rate limiter. */

import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import type { RawRule } from "../../../shared/rules/parsing/rule-table.ts";
import { isHiddenByFallback } from "../../check/context/assets.ts";
import { findBindingProblems } from "../../check/context/bindings.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { type ConfigChange, getValueAt } from "../../config/edit/config-change.ts";
import { isFile } from "../../config/manifest.ts";
import { findMissingRules, isEditable, toRulesByName } from "../../config/rule-forms.ts";
import { type Config, hasSecret, needsRpcFlag, readScopes, type Scope } from "../../config/worker-config.ts";
import { LATEST_FEATURES, type WranglerFeatures } from "../../config/wrangler-version.ts";
import { buildDemoRule, chooseDemoPath, findDemoPath, toShadowRule } from "./starter-rule.ts";

const OWNER_BINDING = { name: "KEY_OWNER", class_name: "KeyOwner" } as const;

export interface ProjectContext {
  /** Whether the Worker's code defines rules. No rule is then added to the configuration. */
  readonly hasRules?: boolean;
  /** By default, those of the latest Wrangler. */
  readonly features?: WranglerFeatures;
  /** Rules to add, unless a rule of the same name exists. */
  readonly rules?: readonly RawRule[];
  /** The path of the demo rule, if another Worker receives the requests. */
  readonly demoPath?: string | undefined;
  /** Returns the name of the Worker that has the Durable Objects for an environment, if that is another Worker. */
  readonly getObjectsWorker?: ((env: string | undefined) => string) | undefined;
}

export function planConfigChanges(config: Config, context: ProjectContext = {}): readonly ConfigChange[] {
  const { hasRules = false, features = LATEST_FEATURES, rules = [], getObjectsWorker } = context;
  const scopes = readScopes(config);
  return removeDuplicates([
    ...(getObjectsWorker === undefined ? planClassDeclarations(config, features) : []),
    ...scopes.flatMap((scope) => planOwnerAccess(config, scope, features, getObjectsWorker?.(scope.env))),
    ...(hasRules ? [] : planRules(scopes, rules, context.demoPath)),
  ]);
}

/** Environments that inherit a setting produce the same change. */
export const removeDuplicates = (changes: readonly ConfigChange[]): readonly ConfigChange[] => [
  ...new Map(changes.map((change) => [JSON.stringify([change.at, change.value]), change])).values(),
];

/** Declares the Durable Object classes in the way that `onecount check` recommends. */
export function planClassDeclarations(
  config: Config,
  { exportsField }: WranglerFeatures,
): readonly ConfigChange[] {
  const scopes = readScopes(config);
  // An environment with its own migrations would inherit new top-level `exports`, and Wrangler rejects both.
  const prefersMigrations =
    !exportsField ||
    scopes.some(({ migrationsAt }) => getValueAt(config, toKeyPath(migrationsAt)) !== undefined);
  return scopes.flatMap((scope) =>
    findBindingProblems(scope, { prefersMigrations })
      .filter(({ binding }) => binding === "exports" || binding === "migrations")
      .flatMap(({ additions }) => additions)
      .map(({ into, at, value, isItem }) => ({
        at: [...toKeyPath(into), ...at],
        value,
        ...(isItem && { isItem }),
      })),
  );
}

function resolveFieldPath(config: Config, { env }: Scope, field: string): readonly string[] {
  const envPath = env === undefined ? [field] : ["env", env, field];
  return getValueAt(config, envPath) === undefined ? [field] : envPath;
}

export const planFlag = (config: Config, scope: Scope, value: string): readonly ConfigChange[] =>
  scope.compatibilityFlags.includes(value)
    ? []
    : [{ at: resolveFieldPath(config, scope, "compatibility_flags"), value, isItem: true }];

export function planRpcFlag(config: Config, scope: Scope): readonly ConfigChange[] {
  return needsRpcFlag(scope) ? planFlag(config, scope, "rpc") : [];
}

/** Adds the flags or the binding that the Worker needs to find and call its Durable Objects. */
export function planOwnerAccess(
  config: Config,
  scope: Scope,
  { ctxExports }: WranglerFeatures,
  objectsWorker?: string,
): readonly ConfigChange[] {
  const rpcChanges = planRpcFlag(config, scope);
  if (scope.objects.some(({ name }) => name === OWNER_BINDING.name)) {
    return rpcChanges;
  }
  // Without a binding, the application's code does not see the class in `env`. An older runtime refuses to start
  // with the flag, though.
  if (
    objectsWorker === undefined &&
    ctxExports &&
    !scope.compatibilityFlags.includes("disable_ctx_exports")
  ) {
    return [...rpcChanges, ...(scope.hasExports ? [] : planFlag(config, scope, "enable_ctx_exports"))];
  }
  const value = { ...OWNER_BINDING, ...(objectsWorker !== undefined && { script_name: objectsWorker }) };
  return [
    ...rpcChanges,
    { at: [...toKeyPath(scope.at), "durable_objects", "bindings"], value, isItem: true },
  ];
}

/** Adds rules to the top level and to every environment, because environments do not inherit `vars`. */
function planRules(
  scopes: readonly Scope[],
  rules: readonly RawRule[],
  demoPath: string | undefined,
): readonly ConfigChange[] {
  const existing = scopes.find(({ vars }) => vars.RULES !== undefined)?.vars;
  return scopes.flatMap((scope): readonly ConfigChange[] => {
    const at = [...toKeyPath(scope.at), "vars", "RULES"];
    if (scope.vars.RULES !== undefined) {
      return planAdditions(at, scope.vars.RULES, rules);
    }
    const base = isEditable(existing?.RULES)
      ? copyRules(existing?.RULES)
      : toRulesByName([buildDemoRule(demoPath ?? chooseDemoPath(scope))]);
    // Copied rules get the ids of their originals.
    const ids = scope.vars.RULE_IDS === undefined ? existing?.RULE_IDS : undefined;
    return [
      ...planEntries(at, base),
      ...planAdditions(at, base, rules),
      ...(ids === undefined ? [] : [{ at: [...toKeyPath(scope.at), "vars", "RULE_IDS"], value: ids }]),
      ...planDemoRouting(scope, findDemoPath(base)),
    ];
  });
}

function planAdditions(
  at: readonly string[],
  existing: unknown,
  rules: readonly RawRule[],
): readonly ConfigChange[] {
  const missing = isEditable(existing) ? findMissingRules(existing, rules) : [];
  return planEntries(at, toRulesByName(missing));
}

/** One change for each rule gives it its own header in TOML. */
const planEntries = (at: readonly string[], table: object): readonly ConfigChange[] =>
  Object.entries(table).map(([name, value]) => ({ at: [...at, name], value }));

/** An environment that had no rules must not start rejecting requests. */
function copyRules(rules: unknown): object {
  const copy = (rule: unknown): unknown =>
    isTable(rule) && findDemoPath({ rule }) === undefined ? toShadowRule(rule) : rule;
  return Object.fromEntries(Object.entries(Object(rules)).map(([name, rule]) => [name, copy(rule)]));
}

/** `init` routes only Onecount's own paths to the Worker. All others stay with the static assets. */
export function planDemoRouting(
  { assets, hasCode }: Scope,
  path: string | undefined,
): readonly ConfigChange[] {
  if (assets === undefined || path === undefined) {
    return [];
  }
  const at = [...toKeyPath(assets.at), "run_worker_first"];
  // A new Worker would otherwise receive the requests that the fallback page answers today.
  if (!hasCode && assets.answersNavigation && assets.workerFirst === false) {
    return [{ at, value: [path] }];
  }
  return planWorkerFirst(assets, path, path);
}

/** Adds a pattern to an existing `run_worker_first` list, if the fallback page hides the path. */
export function planWorkerFirst(
  assets: Scope["assets"],
  path: string,
  pattern: string,
): readonly ConfigChange[] {
  if (assets === undefined) {
    return [];
  }
  const at = [...toKeyPath(assets.at), "run_worker_first"];
  // If the list covers the path and then excludes it, Wrangler rejects another entry as redundant.
  const isListed = isHiddenByFallback(assets, path) && !isHiddenByFallback(withoutExclusions(assets), path);
  return isHiddenByFallback(assets, path) && !isListed ? [{ at, value: pattern, isItem: true }] : [];
}

const withoutExclusions = (assets: NonNullable<Scope["assets"]>): Scope["assets"] =>
  typeof assets.workerFirst === "boolean"
    ? assets
    : { ...assets, workerFirst: assets.workerFirst.filter((pattern) => !pattern.startsWith("!")) };

/**
 * Adds a secret to `secrets.required`. If a configuration has that list, `wrangler dev` loads only the
 * secrets on it.
 */
export function planRequiredSecret(
  { file, format, config }: ConfigFile,
  scope: Scope,
  name: string,
): readonly ConfigChange[] {
  // Under Vite, `cf` loads only declared secrets. A new Worker has no others that the list could hide.
  const startsList = format === "cf" && !isFile(file);
  const at = [...toKeyPath(scope.at), "secrets", "required"];
  const required = getValueAt(config, at) ?? (startsList ? [] : undefined);
  return Array.isArray(required) && !required.includes(name) && !hasSecret(scope, name)
    ? [{ at, value: name, isItem: true }]
    : [];
}

const toKeyPath = (path: readonly (string | number)[]): readonly string[] => path.map(String);

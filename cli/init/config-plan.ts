/** Plans the changes that a Wrangler configuration needs for the rate limiter. */
import { isTable } from "../../shared/rules/rule-schema.ts";
import { canReachOwner, findBindingProblems } from "../check/bindings.ts";
import { type Assets, type Config, readScopes, type Scope } from "../check/worker-config.ts";
import type { RuleTable } from "../replay/rule-table.ts";
import type { ConfigChange } from "./config-change.ts";
import type { StarterRule } from "./starter-rule.ts";
import { findWorkerFirstPatterns } from "./static-files.ts";

const OWNER_CLASS = "KeyOwner";

/** Whether a path is served by a static asset instead of the Worker's code. */
export type AssetPredicate = (path: string, assets: Assets) => boolean;

export interface ProjectContext {
  readonly isFile: AssetPredicate;
  /** Whether the Worker's code defines rules. Those take precedence over the rules in the configuration. */
  readonly hasRules: boolean;
  /**
   * The project's installed version of Wrangler. `undefined` if there is none, in which case npx uses the
   * latest.
   */
  readonly wrangler: string | undefined;
  /**
   * Rules proposed from the project's access logs. They replace the starter rule and are added to any
   * existing rules.
   */
  readonly proposed?: readonly RuleTable[] | undefined;
}

/** A project that has only a configuration file and uses the latest Wrangler. */
export const DEFAULT_PROJECT_CONTEXT: ProjectContext = {
  isFile: () => false,
  hasRules: false,
  wrangler: undefined,
};

/** @param rule the starter rule, used if the project has no rules */
export function planConfigChanges(
  config: Config,
  rule: StarterRule,
  { isFile, hasRules, wrangler, proposed }: ProjectContext = DEFAULT_PROJECT_CONTEXT,
): readonly ConfigChange[] {
  const scopes = readScopes(config);
  const changes = [
    ...scopes.flatMap((scope) => planClassDeclarations(scope, wrangler)),
    ...scopes.flatMap((scope) => planOwnerAccess(config, scope)),
    ...(hasRules ? [] : planRules(config, scopes, proposed ?? [rule], proposed ?? [], isFile)),
    ...scopes.flatMap((scope) => planRequiredSecret(config, scope)),
  ];
  const seen = new Set<string>();
  // Environments that inherit a setting produce the same change, so remove duplicates.
  return changes.filter(({ at, value }) => {
    const key = JSON.stringify([at, value]);
    return !seen.has(key) && seen.add(key);
  });
}

/** Declares the Durable Object classes in the way that `onecount check` recommends. */
function planClassDeclarations(scope: Scope, wrangler: string | undefined): readonly ConfigChange[] {
  // The Wrangler version matters only if the file uses neither `exports` nor `migrations` yet.
  const hasNoDeclarations = scope.declared.by.length === 0;
  return findBindingProblems(scope, { wrangler: hasNoDeclarations ? wrangler : undefined })
    .filter(({ binding }) => binding === "exports" || binding === "migrations")
    .flatMap(({ additions }) => additions)
    .map(({ into, at, value, isItem }) => ({
      at: [...toKeyPath(into), ...at],
      value,
      ...(isItem && { isItem }),
    }));
}

/**
 * From this compatibility date on, a Worker can call Durable Objects by RPC. Earlier dates need the `rpc`
 * flag.
 */
const RPC_DEFAULT_DATE = "2024-04-03";

/**
 * Adds the flags or the binding that the Worker needs to find and call its Durable Objects, if its
 * compatibility settings do not allow that already.
 */
function planOwnerAccess(config: Config, scope: Scope): readonly ConfigChange[] {
  const resolveFieldPath = (field: string): readonly string[] => {
    const envPath = scope.env === undefined ? [field] : ["env", scope.env, field];
    return getValueAt(config, envPath) === undefined ? [field] : envPath;
  };
  const at = resolveFieldPath("compatibility_flags");
  const flags = getValueAt(config, at);
  const hasFlag = (flag: string): boolean => Array.isArray(flags) && flags.includes(flag);
  const addFlag = (value: string): readonly ConfigChange[] =>
    hasFlag(value) ? [] : [{ at, value, isItem: true }];
  const date = getValueAt(config, resolveFieldPath("compatibility_date"));
  const rpcChanges = typeof date === "string" && date < RPC_DEFAULT_DATE ? addFlag("rpc") : [];
  if (canReachOwner(scope)) return rpcChanges;
  if (!hasFlag("disable_ctx_exports")) return [...rpcChanges, ...addFlag("enable_ctx_exports")];
  const binding = { name: "KEY_OWNER", class_name: OWNER_CLASS };
  return [
    ...rpcChanges,
    { at: [...toKeyPath(scope.at), "durable_objects", "bindings"], value: binding, isItem: true },
  ];
}

/** Adds rules to the top level and to every environment, because environments do not inherit `vars`. */
function planRules(
  config: Config,
  scopes: readonly Scope[],
  initialRules: readonly unknown[],
  proposed: readonly RuleTable[],
  isFile: AssetPredicate,
): readonly ConfigChange[] {
  const existing = scopes.find(({ vars }) => vars.RULES !== undefined)?.vars;
  const existingRules = existing?.RULES;
  // Setting RULE_IDS for rules that are already deployed would reset their counters. Copied rules get the ids
  // of their originals.
  const ruleIds = existing === undefined ? {} : existing.RULE_IDS;
  return scopes.flatMap((scope) => {
    const baseRules = scope.vars.RULES ?? existingRules ?? initialRules;
    const added = findMissingRules(baseRules, proposed);
    const rules = Array.isArray(baseRules) ? [...baseRules, ...added] : baseRules;
    const at = [...toKeyPath(scope.at), "vars", "RULES"];
    const ruleChanges =
      scope.vars.RULES === undefined
        ? [{ at, value: rules }]
        : added.map((value) => ({ at, value, isItem: true }));
    // A project that already has rules keeps the response headers that its clients expect.
    const isNew = existingRules === undefined && scope.vars.HEADERS === undefined;
    const headerChanges = isNew ? [{ at: [...toKeyPath(scope.at), "vars", "HEADERS"], value: "near" }] : [];
    const needsIds =
      ruleIds !== undefined && scope.vars.RULES === undefined && scope.vars.RULE_IDS === undefined;
    const ruleIdChanges = needsIds
      ? [{ at: [...toKeyPath(scope.at), "vars", "RULE_IDS"], value: ruleIds }]
      : [];
    return [
      ...ruleChanges,
      ...headerChanges,
      ...ruleIdChanges,
      ...planRunWorkerFirst(config, scope, rules, isFile),
    ];
  });
}

/**
 * Returns the proposed rules whose names are not in use, so an existing rule is never replaced. Returns none
 * if the existing rules are a string, which cannot be appended to.
 */
const findMissingRules = (rules: unknown, proposed: readonly RuleTable[]): readonly RuleTable[] =>
  Array.isArray(rules)
    ? proposed.filter(({ name }) => !rules.some((rule) => isTable(rule) && rule.name === name))
    : [];

/**
 * Adds the rules' paths to `run_worker_first`, so that the limiter sees their requests. Skips paths that a
 * static asset serves today, because the Worker may have no handler for them.
 */
function planRunWorkerFirst(
  config: Config,
  { assets }: Scope,
  rules: unknown,
  isFile: AssetPredicate,
): readonly ConfigChange[] {
  if (assets === undefined) return [];
  const paths = findWorkerFirstPatterns(rules, assets)
    .filter(({ path }) => !isFile(path, assets))
    .map(({ pattern }) => pattern);
  const at = [...toKeyPath(assets.at), "run_worker_first"];
  // `false` cannot be appended to, so replace it with an array.
  if (getValueAt(config, at) === false) return paths.length === 0 ? [] : [{ at, value: paths }];
  return paths.map((value) => ({ at, value, isItem: true }) as const);
}

/**
 * Adds KEY_SECRET to `secrets.required`. If a configuration has that list, `wrangler dev` loads only the
 * secrets on it.
 */
function planRequiredSecret(config: Config, scope: Scope): readonly ConfigChange[] {
  const at = [...toKeyPath(scope.at), "secrets", "required"];
  const required = getValueAt(config, at);
  return Array.isArray(required) && !required.includes("KEY_SECRET")
    ? [{ at, value: "KEY_SECRET", isItem: true }]
    : [];
}

const toKeyPath = (path: readonly (string | number)[]): readonly string[] => path.map(String);

const getValueAt = (config: unknown, at: readonly string[]): unknown =>
  at.reduce<unknown>((value, key) => (isTable(value) ? value[key] : undefined), config);

/** Plans the changes that a configuration needs for the limiter. */
import { isTable } from "../../shared/rules/rule-schema.ts";
import { bindingProblems, findsOwner } from "../check/bindings.ts";
import { type Assets, type Config, type Scope, scopesIn } from "../check/worker-config.ts";
import type { Table } from "../replay/rules.ts";
import type { ConfigChange } from "./config-change.ts";
import type { FirstRule } from "./first-rule.ts";
import { workerFirst } from "./static-files.ts";

const CLASS = "KeyOwner";

/** Whether a static file answers a path that the code does not. */
export type IsFile = (path: string, assets: Assets) => boolean;

export interface Surroundings {
  readonly isFile: IsFile;
  /** Whether the code has rules, which count before those of the configuration. */
  readonly hasRules: boolean;
  /** The version of Wrangler that the project has; `undefined` where npx takes the newest. */
  readonly wrangler: string | undefined;
  /** Rules that were proposed for the project's logs. They take the place of the first rule, and join those that are there. */
  readonly proposed?: readonly Table[] | undefined;
}

/** A project with nothing but its configuration, and the newest Wrangler. */
export const PLAIN: Surroundings = { isFile: () => false, hasRules: false, wrangler: undefined };

/** @param rule the one that begins where there are none */
export function configChanges(
  config: Config,
  rule: FirstRule,
  { isFile, hasRules, wrangler, proposed }: Surroundings = PLAIN,
): readonly ConfigChange[] {
  const scopes = scopesIn(config);
  const changes = [
    ...scopes.flatMap((scope) => declare(scope, wrangler)),
    ...scopes.flatMap((scope) => reach(config, scope)),
    ...(hasRules ? [] : limit(config, scopes, proposed ?? [rule], proposed ?? [], isFile)),
    ...scopes.flatMap((scope) => requireSecret(config, scope)),
  ];
  const seen = new Set<string>();
  // Scopes share what they inherit.
  return changes.filter(({ at, value }) => {
    const key = JSON.stringify([at, value]);
    return !seen.has(key) && seen.add(key);
  });
}

/** The classes, as the check would have them declared. */
function declare(scope: Scope, wrangler: string | undefined): readonly ConfigChange[] {
  // An older Wrangler matters only where the file has not chosen a way.
  const isFree = scope.declared.by.length === 0;
  return bindingProblems(scope, { wrangler: isFree ? wrangler : undefined })
    .filter(({ binding }) => binding === "exports" || binding === "migrations")
    .flatMap(({ additions }) => additions)
    .map(({ into, at, value, isItem }) => ({
      at: [...textsOf(into), ...at],
      value,
      ...(isItem && { isItem }),
    }));
}

/** From this compatibility date on the code can call its objects. Before that it needs the flag `rpc`. */
const CALLS_SINCE = "2024-04-03";

/** How the code finds and calls its objects, where the compatibility date is too old for it to do so by itself. */
function reach(config: Config, scope: Scope): readonly ConfigChange[] {
  const inherited = (field: string): readonly string[] => {
    const own = scope.env === undefined ? [field] : ["env", scope.env, field];
    return valueAt(config, own) === undefined ? [field] : own;
  };
  const at = inherited("compatibility_flags");
  const flags = valueAt(config, at);
  const has = (flag: string): boolean => Array.isArray(flags) && flags.includes(flag);
  const flag = (value: string): readonly ConfigChange[] => (has(value) ? [] : [{ at, value, isItem: true }]);
  const date = valueAt(config, inherited("compatibility_date"));
  const calls = typeof date === "string" && date < CALLS_SINCE ? flag("rpc") : [];
  if (findsOwner(scope)) return calls;
  if (!has("disable_ctx_exports")) return [...calls, ...flag("enable_ctx_exports")];
  const binding = { name: "KEY_OWNER", class_name: CLASS };
  return [
    ...calls,
    { at: [...textsOf(scope.at), "durable_objects", "bindings"], value: binding, isItem: true },
  ];
}

/** Rules for all that is deployed by itself: nothing inherits them. */
function limit(
  config: Config,
  scopes: readonly Scope[],
  first: readonly unknown[],
  proposed: readonly Table[],
  isFile: IsFile,
): readonly ConfigChange[] {
  const existing = scopes.find(({ vars }) => vars.RULES !== undefined)?.vars;
  const known = existing?.RULES;
  // Setting RULE_IDS for rules that are deployed already would reset them. Copied rules get the ids of their originals.
  const ruleIds = existing === undefined ? {} : existing.RULE_IDS;
  return scopes.flatMap((scope) => {
    const before = scope.vars.RULES ?? known ?? first;
    const added = missingIn(before, proposed);
    const rules = Array.isArray(before) ? [...before, ...added] : before;
    const at = [...textsOf(scope.at), "vars", "RULES"];
    const own =
      scope.vars.RULES === undefined
        ? [{ at, value: rules }]
        : added.map((value) => ({ at, value, isItem: true }));
    // A project that has rules keeps the headers that its clients know.
    const isNew = known === undefined && scope.vars.HEADERS === undefined;
    const near = isNew ? [{ at: [...textsOf(scope.at), "vars", "HEADERS"], value: "near" }] : [];
    const needsIds =
      ruleIds !== undefined && scope.vars.RULES === undefined && scope.vars.RULE_IDS === undefined;
    const ids = needsIds ? [{ at: [...textsOf(scope.at), "vars", "RULE_IDS"], value: ruleIds }] : [];
    return [...own, ...near, ...ids, ...answerFirst(config, scope, rules, isFile)];
  });
}

/** A rule of the project's own is never replaced. None can be added to rules that are written as a text. */
const missingIn = (rules: unknown, proposed: readonly Table[]): readonly Table[] =>
  Array.isArray(rules)
    ? proposed.filter(({ name }) => !rules.some((rule) => isTable(rule) && rule.name === name))
    : [];

/** Lets the code answer where rules are, unless a file does so now: then the code may have nothing there. */
function answerFirst(
  config: Config,
  { assets }: Scope,
  rules: unknown,
  isFile: IsFile,
): readonly ConfigChange[] {
  if (assets === undefined) return [];
  const paths = workerFirst(rules, assets)
    .filter(({ path }) => !isFile(path, assets))
    .map(({ pattern }) => pattern);
  const at = [...textsOf(assets.at), "run_worker_first"];
  // `false` is no list to add to.
  if (valueAt(config, at) === false) return paths.length === 0 ? [] : [{ at, value: paths }];
  return paths.map((value) => ({ at, value, isItem: true }) as const);
}

/** A file that lists its secrets gets no others in `wrangler dev`. */
function requireSecret(config: Config, scope: Scope): readonly ConfigChange[] {
  const at = [...textsOf(scope.at), "secrets", "required"];
  const required = valueAt(config, at);
  return Array.isArray(required) && !required.includes("KEY_SECRET")
    ? [{ at, value: "KEY_SECRET", isItem: true }]
    : [];
}

const textsOf = (place: readonly (string | number)[]): readonly string[] => place.map(String);

const valueAt = (config: unknown, at: readonly string[]): unknown =>
  at.reduce<unknown>((value, key) => (isTable(value) ? value[key] : undefined), config);

/**
 * What a Worker's configuration deploys, as Wrangler reads it. One file may describe several deployments: the top level, each
 * named environment, and the previews of both. They inherit some fields and not others.
 */
import type { ProblemPath } from "../../shared/rules/rule-problem.ts";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { type Declared, declaredClasses, tablesOf } from "./classes.ts";
import { type Binding, findBindings } from "./other-bindings.ts";

export type Config = Readonly<Record<string, unknown>>;

/** A binding to a class of Durable Objects. */
export interface ObjectBinding {
  readonly name: unknown;
  readonly className: unknown;
  /** The Worker that has the class, if it is another one. */
  readonly scriptName: unknown;
  readonly at: ProblemPath;
}

/** The static files of a Worker. They answer before its code does. */
export interface Assets {
  readonly directory: string | undefined;
  /** Where the code answers first all the same: everywhere, nowhere, or on these paths. */
  readonly workerFirst: boolean | readonly string[];
  /** Whether a browser that opens an unknown path gets a file, too. */
  readonly answersNavigation: boolean;
  readonly at: ProblemPath;
}

/** One `cache` table. */
export interface CacheSetting {
  readonly enabled: boolean;
  readonly at: ProblemPath;
}

/** The settings of Workers Cache. An entrypoint's own setting overrides the one for all. */
export interface CacheSettings {
  readonly all: CacheSetting | undefined;
  /** The entrypoints that `exports` declares, with their own settings. */
  readonly entrypoints: ReadonlyMap<string, CacheSetting | undefined>;
}

/** What is deployed together. */
export interface Scope {
  /** The environment's name; `undefined` for the top level. */
  readonly env: string | undefined;
  /** Whether this is what `wrangler preview` deploys of it. */
  readonly isPreview: boolean;
  /** Where its own variables and bindings stand. Neither is inherited. */
  readonly at: ProblemPath;
  readonly vars: Config;
  readonly objects: readonly ObjectBinding[];
  /** Its bindings of every kind. */
  readonly bindings: readonly Binding[];
  readonly compatibilityFlags: readonly string[];
  readonly cache: CacheSettings;
  /** The names of all service bindings. */
  readonly services: readonly unknown[];
  /** The classes that it declares or inherits, and where each field stands that declares some. */
  readonly declared: Declared;
  readonly exportsAt: ProblemPath;
  readonly migrationsAt: ProblemPath;
  /**
   * Whether the code reaches its own classes without bindings: `exports` of `cloudflare:workers` has them, by default from a
   * compatibility date on.
   */
  readonly hasExports: boolean;
  readonly assets: Assets | undefined;
  /** Whether there is code at all: files alone can be deployed, too. */
  readonly hasCode: boolean;
  /** The Custom Domains that it is deployed to. */
  readonly customDomains: readonly string[];
}

const tableOf = (value: unknown): Config => (isTable(value) ? value : {});
const textsOf = (value: unknown): readonly string[] =>
  Array.isArray(value) ? value.filter((text) => typeof text === "string") : [];

/** Everything that the file may deploy: the top level first, then the environments, each with its previews after it. */
export function scopesIn(config: Config): readonly Scope[] {
  const environments = Object.entries(tableOf(config.env));
  return [
    ...scopesOfTable(config, undefined, [config], [[]]),
    ...environments.flatMap(([env, own]) =>
      scopesOfTable(config, env, [tableOf(own), config], [["env", env], []]),
    ),
  ];
}

/**
 * @param tables the scope's own table, and the one that it inherits from
 * @param places where each of them stands
 */
function scopesOfTable(
  config: Config,
  env: string | undefined,
  tables: readonly Config[],
  places: readonly ProblemPath[],
): readonly Scope[] {
  const inherited = (field: string): { readonly value: unknown; readonly at: ProblemPath } => {
    const index = tables.findIndex((table) => table[field] !== undefined);
    // What stands nowhere is best put where all inherit it.
    return { value: tables[index]?.[field], at: [...(places[index] ?? []), field] };
  };
  const exported = inherited("exports");
  const migrations = inherited("migrations");
  const previews = inherited("previews");
  const shared = {
    env,
    declared: declaredClasses(exported.value, migrations.value),
    exportsAt: exported.at,
    migrationsAt: migrations.at,
    hasExports: hasExports(inherited("compatibility_date").value, inherited("compatibility_flags").value),
    compatibilityFlags: textsOf(inherited("compatibility_flags").value),
    cache: { all: readCacheSetting(inherited("cache")), entrypoints: readEntrypoints(exported) },
    assets: assetsOf(inherited("assets")),
    hasCode: inherited("main").value !== undefined || inherited("assets").value === undefined,
  };
  const [own = config] = tables;
  const [at = []] = places;
  const domains = customDomainsOf(inherited("routes").value);
  const deployed = { ...shared, ...ownParts(own, at), isPreview: false, customDomains: domains };
  if (!isTable(previews.value)) return [deployed];
  const preview = { ...shared, ...ownParts(previews.value, previews.at), isPreview: true, customDomains: [] };
  const ownCache = readCacheSetting({ value: previews.value.cache, at: [...previews.at, "cache"] });
  return [deployed, { ...preview, cache: { ...shared.cache, all: ownCache ?? shared.cache.all } }];
}

interface Field {
  readonly value: unknown;
  readonly at: ProblemPath;
}

const readCacheSetting = ({ value, at }: Field): CacheSetting | undefined =>
  isTable(value) ? { enabled: value.enabled === true, at: [...at, "enabled"] } : undefined;

const readEntrypoints = ({ value, at }: Field): CacheSettings["entrypoints"] =>
  new Map(
    Object.entries(tableOf(value)).flatMap(([name, entry]) =>
      isTable(entry) && entry.type === "worker"
        ? [[name, readCacheSetting({ value: entry.cache, at: [...at, name, "cache"] })] as const]
        : [],
    ),
  );

/** What no table inherits. */
const ownParts = (
  table: Config,
  at: ProblemPath,
): Pick<Scope, "at" | "vars" | "objects" | "services" | "bindings"> => ({
  at,
  vars: tableOf(table.vars),
  bindings: findBindings(table, at),
  objects: objectBindings(tableOf(table.durable_objects).bindings, [...at, "durable_objects", "bindings"]),
  services: tablesOf(table.services).map(({ binding }) => binding),
});

const objectBindings = (list: unknown, at: ProblemPath): readonly ObjectBinding[] =>
  (Array.isArray(list) ? list : []).flatMap((binding: unknown, index) =>
    isTable(binding)
      ? [
          {
            name: binding.name,
            className: binding.class_name,
            scriptName: binding.script_name,
            at: [...at, index],
          },
        ]
      : [],
  );

/** From this compatibility date on, unless a flag says otherwise. */
const EXPORTS_SINCE = "2025-11-17";

function hasExports(date: unknown, flags: unknown): boolean {
  const texts = textsOf(flags);
  if (texts.includes("enable_ctx_exports")) return true;
  if (texts.includes("disable_ctx_exports")) return false;
  // Without a date in the file the command line has to give one, and proposes today's.
  return typeof date !== "string" || date >= EXPORTS_SINCE;
}

function assetsOf({ value, at }: { readonly value: unknown; readonly at: ProblemPath }): Assets | undefined {
  if (!isTable(value)) return undefined;
  const { directory, run_worker_first: first, not_found_handling: notFound } = value;
  return {
    directory: typeof directory === "string" ? directory : undefined,
    workerFirst: Array.isArray(first) ? textsOf(first) : first === true,
    answersNavigation: notFound === "single-page-application" || notFound === "404-page",
    at,
  };
}

const customDomainsOf = (routes: unknown): readonly string[] =>
  tablesOf(routes).flatMap(({ pattern, custom_domain: isCustom }) =>
    isCustom === true ? [String(pattern)] : [],
  );

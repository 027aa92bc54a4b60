/**
 * Reads a Worker's configuration as Wrangler does. One file may describe several deployments (scopes): the
 * top level, each named environment, and the previews of each. They inherit some fields but not others.
 */
import type { ProblemPath } from "../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { type ClassDeclarations, filterTables, readClassDeclarations } from "./classes.ts";
import { type Binding, findBindings } from "./other-bindings.ts";

export type Config = Readonly<Record<string, unknown>>;

export const LIMITER_ENTRYPOINT = "RateLimiter";

/** A Durable Object binding. */
export interface ObjectBinding {
  readonly name: unknown;
  readonly className: unknown;
  /** The name of the Worker that defines the class, if it is another Worker. */
  readonly scriptName: unknown;
  readonly at: ProblemPath;
}

/** A Worker's static assets. By default, they are served before the Worker runs. */
export interface Assets {
  readonly directory: string | undefined;
  readonly binding: unknown;
  /** `run_worker_first`: whether the Worker runs first on all paths, on none, or on the listed paths. */
  readonly workerFirst: boolean | readonly string[];
  /** Whether a browser that navigates to an unknown path also gets an asset (`not_found_handling`). */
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

/** One deployment: the top level, an environment, or the previews of either. */
export interface Scope {
  /** The environment's name; `undefined` for the top level. */
  readonly env: string | undefined;
  /** Whether this scope is what `wrangler preview` deploys. */
  readonly isPreview: boolean;
  /** The path of the table with this scope's variables and bindings. Neither is inherited. */
  readonly at: ProblemPath;
  readonly vars: Config;
  readonly objects: readonly ObjectBinding[];
  /** Its bindings of every kind. */
  readonly bindings: readonly Binding[];
  readonly compatibilityDate: unknown;
  readonly compatibilityDateAt: ProblemPath;
  readonly compatibilityFlags: readonly string[];
  readonly cache: CacheSettings;
  /** `limits.subrequests`. */
  readonly subrequests: Field;
  /** The names of all service bindings. */
  readonly services: readonly unknown[];
  /**
   * The classes that this scope declares or inherits. `exportsAt` and `migrationsAt` are the paths of the
   * declaring fields.
   */
  readonly declared: ClassDeclarations;
  readonly exportsAt: ProblemPath;
  readonly migrationsAt: ProblemPath;
  /**
   * Whether the code can reach its own classes without bindings, through `exports` of `cloudflare:workers`.
   * That is the default from the compatibility date `EXPORTS_SINCE`.
   */
  readonly hasExports: boolean;
  readonly assets: Assets | undefined;
  readonly main: unknown;
  /** False for a deployment that consists only of static assets. */
  readonly hasCode: boolean;
  /** The Custom Domains that it is deployed to. */
  readonly customDomains: readonly string[];
  /** The patterns of its routes. A Custom Domain is `<host>/*`. */
  readonly routes: readonly string[];
  /** Whether it has a workers.dev URL. By default, only a Worker without routes has one. */
  readonly hasWorkersDev: boolean;
  /** Whether `preview_urls` is true. Without that setting, Version URLs are turned off with the workers.dev URL. */
  readonly enablesPreviewUrls: boolean;
  /** The name under which it is deployed, and by which other Workers refer to it. */
  readonly workerName: string | undefined;
  readonly accountId: unknown;
  /** The name of the Worker that the service binding ORIGIN refers to. */
  readonly origin: unknown;
  /** The first service binding to a limiter's entrypoint. */
  readonly limiterService: { readonly binding: string; readonly service: string } | undefined;
  /** False with `no_bundle`. */
  readonly isBundled: boolean;
  /** `build.command`, which Wrangler runs before it bundles the Worker. */
  readonly buildCommand: Field;
}

const asTable = (value: unknown): Config => (isTable(value) ? value : {});
const filterStrings = (value: unknown): readonly string[] =>
  Array.isArray(value) ? value.filter((text) => typeof text === "string") : [];

/**
 * Lists every scope that the file can deploy: first the top level, then the environments. Each is followed by
 * its previews.
 */
export function readScopes(config: Config): readonly Scope[] {
  const environments = Object.entries(asTable(config.env));
  return [
    ...readTableScopes(config, undefined, [config], [[]]),
    ...environments.flatMap(([env, own]) =>
      readTableScopes(config, env, [asTable(own), config], [["env", env], []]),
    ),
  ];
}

/**
 * @param tables the scope's own table, then the table that it inherits from
 * @param paths the path of each table
 */
function readTableScopes(
  config: Config,
  env: string | undefined,
  tables: readonly Config[],
  paths: readonly ProblemPath[],
): readonly Scope[] {
  const getInherited = (field: string): { readonly value: unknown; readonly at: ProblemPath } => {
    const index = tables.findIndex((table) => table[field] !== undefined);
    // A field that is set nowhere gets a top-level path, because all environments inherit from there.
    return { value: tables[index]?.[field], at: [...(paths[index] ?? []), field] };
  };
  const exported = getInherited("exports");
  const migrations = getInherited("migrations");
  const previews = getInherited("previews");
  const build = getInherited("build");
  const [own = config] = tables;
  const routeTable = tables.find((table) => (table.routes ?? table.route) !== undefined);
  const routes = readRoutes(routeTable?.routes ?? routeTable?.route);
  const defaultName = typeof config.name === "string" ? `${config.name}-${env}` : undefined;
  const shared = {
    env,
    routes,
    hasWorkersDev: (getInherited("workers_dev").value ?? routes.length === 0) === true,
    enablesPreviewUrls: getInherited("preview_urls").value === true,
    workerName: typeof own.name === "string" ? own.name : defaultName,
    accountId: getInherited("account_id").value,
    isBundled: getInherited("no_bundle").value !== true,
    buildCommand: { value: asTable(build.value).command, at: [...build.at, "command"] },
    declared: readClassDeclarations(exported.value, migrations.value),
    exportsAt: exported.at,
    migrationsAt: migrations.at,
    hasExports: hasExports(
      getInherited("compatibility_date").value,
      getInherited("compatibility_flags").value,
    ),
    compatibilityDate: getInherited("compatibility_date").value,
    compatibilityDateAt: getInherited("compatibility_date").at,
    compatibilityFlags: filterStrings(getInherited("compatibility_flags").value),
    cache: { all: readCacheSetting(getInherited("cache")), entrypoints: readEntrypoints(exported) },
    subrequests: readSubrequests(getInherited("limits")),
    assets: readAssets(getInherited("assets")),
    main: getInherited("main").value,
    hasCode: getInherited("main").value !== undefined || getInherited("assets").value === undefined,
  };
  const [at = []] = paths;
  const domains = readCustomDomains(getInherited("routes").value);
  const deployed = { ...shared, ...readOwnFields(own, at), isPreview: false, customDomains: domains };
  if (!isTable(previews.value)) {
    return [deployed];
  }
  const preview = {
    ...shared,
    ...readOwnFields(previews.value, previews.at),
    ...(previews.value.limits !== undefined && {
      subrequests: readSubrequests({ value: previews.value.limits, at: [...previews.at, "limits"] }),
    }),
    isPreview: true,
    customDomains: [],
    routes: [],
    // Only the previews of `cf` declare their own classes.
    ...(isTable(previews.value.exports) && {
      declared: readClassDeclarations(previews.value.exports, undefined),
      exportsAt: [...previews.at, "exports"],
    }),
  };
  const ownCache = readCacheSetting({ value: previews.value.cache, at: [...previews.at, "cache"] });
  return [deployed, { ...preview, cache: { ...shared.cache, all: ownCache ?? shared.cache.all } }];
}

interface Field {
  readonly value: unknown;
  readonly at: ProblemPath;
}

const readSubrequests = ({ value, at }: Field): Field => ({
  value: asTable(value).subrequests,
  at: [...at, "subrequests"],
});

const readCacheSetting = ({ value, at }: Field): CacheSetting | undefined =>
  isTable(value) ? { enabled: value.enabled === true, at: [...at, "enabled"] } : undefined;

const readEntrypoints = ({ value, at }: Field): CacheSettings["entrypoints"] =>
  new Map(
    Object.entries(asTable(value)).flatMap(([name, entry]) =>
      isTable(entry) && entry.type === "worker"
        ? [[name, readCacheSetting({ value: entry.cache, at: [...at, name, "cache"] })] as const]
        : [],
    ),
  );

/** Reads the fields that are never inherited. */
const readOwnFields = (
  table: Config,
  at: ProblemPath,
): Pick<Scope, "at" | "vars" | "objects" | "services" | "origin" | "limiterService" | "bindings"> => ({
  at,
  vars: asTable(table.vars),
  bindings: findBindings(table, at),
  objects: readObjectBindings(asTable(table.durable_objects).bindings, [
    ...at,
    "durable_objects",
    "bindings",
  ]),
  services: filterTables(table.services).map(({ binding }) => binding),
  origin: filterTables(table.services).find(({ binding }) => binding === "ORIGIN")?.service,
  limiterService: filterTables(table.services)
    .filter(({ entrypoint }) => entrypoint === LIMITER_ENTRYPOINT)
    .map(({ binding, service }) => ({ binding: String(binding), service: String(service) }))[0],
});

const readObjectBindings = (list: unknown, at: ProblemPath): readonly ObjectBinding[] =>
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

export const isCompatibilityDate = (value: unknown): value is string =>
  typeof value === "string" && new Date(value).toJSON()?.slice(0, 10) === value;

/** From this compatibility date, a Worker can call Durable Objects and other Workers by RPC without a flag. */
const RPC_SINCE = "2024-04-03";

export const needsRpcFlag = ({ compatibilityDate: date, compatibilityFlags: flags }: Scope): boolean =>
  isCompatibilityDate(date) && date < RPC_SINCE && !flags.includes("rpc");

/** `ctx.exports` is enabled from this compatibility date, unless a flag overrides it. */
const EXPORTS_SINCE = "2025-11-17";

function hasExports(date: unknown, flags: unknown): boolean {
  const flagNames = filterStrings(flags);
  if (flagNames.includes("enable_ctx_exports")) {
    return true;
  }
  if (flagNames.includes("disable_ctx_exports")) {
    return false;
  }
  // If the file has no date, the command line must supply one, and Wrangler suggests today's date.
  // A malformed date is reported as such.
  return !isCompatibilityDate(date) || date >= EXPORTS_SINCE;
}

function readAssets({
  value,
  at,
}: {
  readonly value: unknown;
  readonly at: ProblemPath;
}): Assets | undefined {
  if (!isTable(value)) {
    return undefined;
  }
  const { directory, binding, run_worker_first: first, not_found_handling: notFound } = value;
  return {
    directory: typeof directory === "string" ? directory : undefined,
    binding,
    workerFirst: Array.isArray(first) ? filterStrings(first) : first === true,
    answersNavigation: notFound === "single-page-application" || notFound === "404-page",
    at,
  };
}

const readRoutes = (routes: unknown): readonly string[] =>
  [routes ?? []].flat().map((route: unknown) => {
    if (!isTable(route)) {
      return String(route);
    }
    return route.custom_domain === true ? `${route.pattern}/*` : String(route.pattern);
  });

const readCustomDomains = (routes: unknown): readonly string[] =>
  filterTables(routes).flatMap(({ pattern, custom_domain: isCustom }) =>
    isCustom === true ? [String(pattern)] : [],
  );

/** Whether the configuration itself provides a secret, from a Secrets Store or as a variable. */
export const hasSecret = ({ vars, bindings }: Scope, secret: string): boolean =>
  vars[secret] !== undefined || bindings.some(({ name }) => name === secret);

/**
 * Finds the limiter of a middleware. A limiter created at module scope lives as long as its isolate. But
 * applications also create middleware inside a handler, where `env` is available:
 * `app.use((c, next) => rateLimiter({ … })(c, next))`. If that limiter ended with its request, every request
 * would start with empty counters and none would be rejected. So the first limiter is cached for all
 * middlewares with the same options.
 */

import type { Env } from "../../platform/env.ts";
import type { TableSize } from "../../shared/isolate/client-table.ts";
import { isSecretBinding } from "../../shared/rules/variable-kinds.ts";
import { API_VARIABLES } from "../../shared/rules/variable-table.ts";
import { ENUM_VARIABLES } from "../../shared/rules/variables.ts";
import { ConfigLoader } from "../config.ts";
import type { Plugin } from "../plugin.ts";
import { findRequestHandler, parsePlugins } from "../plugin-list.ts";
import type { Settings } from "../settings.ts";
import { warmUp } from "../warm-up.ts";
import { warnMisplacedOnce } from "./misplaced.ts";
import { findOptionProblems, type Options } from "./options.ts";

/**
 * More limiters than an application needs. The first gets a full-size client table, and the others take at
 * most 1.3 MB each.
 */
const CACHED_LIMITERS_MAX = 16;
export const SMALL_TABLE: TableSize = { sets: 4_096 };

/**
 * The parts of `env` that a limiter reads. They are compared one by one, because handlers may get a new copy
 * of `env` each time.
 */
const LIMITER_VARIABLES = [
  ...Object.keys(ENUM_VARIABLES),
  "RULES",
  "RULE_IDS",
  "KEY_SECRET",
  "CORS_ORIGINS",
  "TRUSTED_PROXIES",
  "KEY_OWNER",
] as (keyof Env)[];

interface LimiterCache {
  readonly env: Env;
  /** Keyed by the serialized options, least recently used first. */
  readonly limiters: Map<string, ConfigLoader>;
}

/** An isolate has one `env`; only tests give it several. */
let cache: LimiterCache | undefined;

/** Lists the loaders of the limiters that this isolate has created in handlers. */
export const listCachedLoaders = (env: Env): readonly ConfigLoader[] =>
  isCacheFor(env) ? [...(cache as LimiterCache).limiters.values()] : [];

const isCacheFor = (env: Env): boolean =>
  cache !== undefined && LIMITER_VARIABLES.every((name) => isSameValue(env[name], cache?.env[name]));

/** The options of any middleware. */
type LoaderOptions = Pick<Options, "livePage" | "timeoutMs"> & Settings;

/**
 * Serializes options as a cache key, or returns `undefined` if they are not valid JSON. Each middleware calls
 * its own callbacks, so the key only records that a callback is set.
 */
function serializeOptions(options: LoaderOptions, preset: readonly Plugin[]): string | undefined {
  try {
    // Only the names count. Otherwise an observer that changes its own fields would start a new limiter with empty counters.
    const { builtIn, observers, problems } = parsePlugins(options.plugins, preset);
    const plugins = [...[...builtIn, ...observers].map(({ name }) => name), ...problems];
    return JSON.stringify({ ...options, plugins }, (_, value: unknown) =>
      typeof value === "function" ? "function" : value,
    );
  } catch {
    return undefined;
  }
}

function createLoader(options: LoaderOptions, preset: readonly Plugin[], table?: TableSize): ConfigLoader {
  const hasApi =
    (options.livePage ?? findRequestHandler(parsePlugins(options.plugins, preset))) !== undefined;
  return new ConfigLoader(
    {
      ...options,
      hasApi,
      unread: ["ORIGIN", "ASSETS", ...(hasApi ? [] : API_VARIABLES)],
      // `createLimiter` has validated its own options.
      problems: typeof options.code?.complete === "function" ? [] : findOptionProblems(options),
      ...(table !== undefined && { table }),
    },
    preset,
  );
}

/** Tracing libraries wrap a binding again for each request. That must not start a new limiter with empty counters. */
const isSameValue = (a: unknown, b: unknown): boolean =>
  a === b || (isSecretBinding(a) && isSecretBinding(b));

/** Returns a function that finds the limiter's loader once the bindings are available. */
export function createLoaderResolver(
  options: LoaderOptions,
  preset: readonly Plugin[] = [],
): (env: Env) => ConfigLoader {
  // `Date.now()` is 0 while modules are evaluated.
  let loader = Date.now() === 0 ? createLoader(options, preset) : undefined;
  if (loader !== undefined) warmUp(loader);
  return (env) => {
    loader ??= getCachedLoader(env, options, preset);
    return loader;
  };
}

function getCachedLoader(env: Env, options: LoaderOptions, preset: readonly Plugin[]): ConfigLoader {
  if (cache === undefined || !isCacheFor(env)) cache = { env, limiters: new Map() };
  const { limiters } = cache;
  const cacheKey = serializeOptions(options, preset);
  // The invalid options are logged when the configuration is built.
  if (cacheKey === undefined) return createLoader(options, preset, SMALL_TABLE);
  const loader =
    limiters.get(cacheKey) ?? createLoader(options, preset, limiters.size === 0 ? undefined : SMALL_TABLE);
  limiters.delete(cacheKey);
  limiters.set(cacheKey, loader);
  if (limiters.size > CACHED_LIMITERS_MAX) {
    limiters.delete(limiters.keys().next().value as string);
    warnMisplacedOnce(
      limiters,
      `requests create limiters with different options, and only ${CACHED_LIMITERS_MAX} are cached. Create each limiter once, outside the handler`,
    );
  }
  return loader;
}

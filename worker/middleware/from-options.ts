/** Creates the middleware of `withRateLimit`, `rateLimiter` and itty-router's `rateLimit`, each of which has a limiter of its own. */
import type { Plugin } from "../plugin.ts";
import { findRequestHandler, parsePlugins } from "../plugin-list.ts";
import { Callbacks } from "./callbacks.ts";
import { createLoaderResolver } from "./limiter-cache.ts";
import { Middleware } from "./middleware.ts";
import type { PerRuleOptions } from "./options.ts";

/** @param preset the plug-ins that run in addition to `options.plugins` */
export const createMiddleware = <Env, Context>(
  options: PerRuleOptions<Env, Context>,
  preset: readonly Plugin[],
): Middleware<Env, Context> =>
  new Middleware({
    serve: options.livePage ?? findRequestHandler(parsePlugins(options.plugins, preset)),
    getLoader: createLoaderResolver(options, preset),
    callbacks: new Callbacks(options),
  });

/**
 * The names of the plug-ins' RPC methods. Each plug-in declares and implements its own in its `object.ts`. Workers and
 * objects are deployed separately, so an object also gets calls for plug-ins that it lacks, and has to name the missing one.
 *
 * `method-retries.ts` explains `isRetried`. With `isAsync`, the error about a missing plug-in is a rejected promise.
 */

/** The methods that plug-ins add to hubs. */
export const HUB_PLUGIN_METHODS = {
  report: { plugin: "metrics", isRetried: false },
  metrics: { plugin: "metrics", isRetried: true },
  history: { plugin: "metrics", isRetried: true },
  moment: { plugin: "metrics", isRetried: true },
  changed: { plugin: "api", isRetried: false, isAsync: true },
  replaced: { plugin: "api", isRetried: true },
  busiest: { plugin: "api", isRetried: true, isAsync: true },
  listManualChanges: { plugin: "api", isRetried: true },
  story: { plugin: "api", isRetried: true },
  claims: { plugin: "api", isRetried: true },
  usage: { plugin: "usage", isRetried: false, isAsync: true },
} as const;

/** The methods of the roles that plug-ins add to `KeyOwner`. */
export const ROLE_PLUGIN_METHODS = {
  observe: { plugin: "accuracy", isRetried: false, isAsync: true },
  accuracy: { plugin: "accuracy", isRetried: true },
  used: { plugin: "usage", isRetried: false, isAsync: true },
  usage: { plugin: "usage", isRetried: false },
  usageSince: { plugin: "usage", isRetried: true },
  storeHeldUsage: { plugin: "usage", isRetried: true, isAsync: true },
  getHeldUsage: { plugin: "usage", isRetried: true },
  finalUsage: { plugin: "usage", isRetried: true, isAsync: true },
} as const;

export type PluginMethodName = keyof typeof HUB_PLUGIN_METHODS | keyof typeof ROLE_PLUGIN_METHODS;

/** The plug-in behind each use of a hub's WebSockets. */
export const SOCKET_PLUGINS = { binary: "metrics", text: "usage", live: "dashboard" } as const;

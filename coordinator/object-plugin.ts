/** The public type of a plug-in's Durable Object half. `plugin.ts` has the hooks, which are internal. */

/** The Durable Object half of a plug-in, such as `usageObjects` from `onecount/usage`. */
export interface ObjectPlugin {
  /** Distinguishes this half from the plug-in's isolate half. */
  readonly kind: "objects";
  readonly name: "metrics" | "accuracy" | "usage" | "api" | "dashboard";
}

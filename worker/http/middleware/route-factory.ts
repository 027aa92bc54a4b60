/**
 * Lets a framework's adapter get a middleware from a limiter without importing `createLimiter`, which a
 * Worker may not use.
 */
import type { Gate } from "./gate.ts";

export const CREATE_ROUTE: unique symbol = Symbol.for("onecount.route");

export interface RouteFactory {
  /** @param args the rule names, the options, or both */
  [CREATE_ROUTE](args: readonly unknown[]): Gate;
}

export const isRouteFactory = (value: unknown): value is RouteFactory => CREATE_ROUTE in Object(value);

export function createRoute(limiter: unknown, args: readonly unknown[]): Gate {
  if (isRouteFactory(limiter)) {
    return limiter[CREATE_ROUTE](args);
  }
  throw new TypeError(
    `rateLimit: expected a limiter from createLimiter as the first argument, got the type ${typeof limiter}. ` +
      'Write rateLimit(createLimiter({ rules: { api: { limit: 100, window: "1m" } } }), "api")',
  );
}

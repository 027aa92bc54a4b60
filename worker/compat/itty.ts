/** The deprecated form of itty-router's `rateLimit`, which takes options in place of a limiter. */
import type { IRequest } from "itty-router";
import type { Plugin } from "../engine/hooks/plugin.ts";
import { createRouteHandler, createStages } from "../http/middleware/itty-stages.ts";
import type { Stages } from "../http/middleware/itty-types.ts";
import { createRoute, isRouteFactory } from "../http/middleware/route-factory.ts";
import { createMiddleware } from "./from-options.ts";
import type { PerRuleOptions } from "./options.ts";
/** @param preset the plug-ins that run in addition to `options.plugins`; a limiter has its own */
export function createIttyLimit(
  [first = {}, ...rest]: readonly unknown[],
  preset: readonly Plugin[],
): Stages {
  if (isRouteFactory(first) || typeof first === "string" || rest.length > 0) {
    return createRouteHandler(createRoute(first, rest));
  }
  const { before, finalize } = createStages(
    createMiddleware(first as PerRuleOptions<unknown, IRequest>, preset),
  );
  return { before: [before], finally: [finalize] };
}

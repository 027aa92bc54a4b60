/** Assembles a limiter from its engine, its methods and its middlewares. */

import type { Plugin } from "../engine/hooks/plugin.ts";
import { CREATE_ROUTE, type RouteFactory } from "../http/middleware/route-factory.ts";
import { limitHandler } from "../http/middleware/wrap-handler.ts";
import { checkRulesAreComplete } from "../setup/startup-checks.ts";
import { createAttempt, DECIDE_ATTEMPT, type DecideAttempt } from "./attempt.ts";
import { decideAttempt } from "./decide-attempt.ts";
import { Engine } from "./engine.ts";
import { createManagementMethods } from "./management-methods.ts";
import { createMethods } from "./methods.ts";
import { createRouteMiddleware } from "./route.ts";
import type { LimiterOptions } from "./types.ts";

/** @param preset the plug-ins that run in addition to `options.plugins` */
export function buildLimiter(options: LimiterOptions = {}, preset: readonly Plugin[] = []): object {
  const engine = new Engine(options, preset);
  const factory: RouteFactory = { [CREATE_ROUTE]: (args) => createRouteMiddleware(engine, args) };
  const decide: DecideAttempt = (keys, callOptions) => decideAttempt(engine, keys, callOptions);
  return {
    ...createMethods(engine),
    ...createManagementMethods(engine),
    ...factory,
    attempt: createAttempt(decide),
    [DECIDE_ATTEMPT]: decide,
    protect(handler: object, ...args: unknown[]) {
      checkRulesAreComplete();
      return limitHandler(handler, createRouteMiddleware(engine, args));
    },
  };
}

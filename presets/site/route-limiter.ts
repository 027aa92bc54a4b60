/** The limiter in a framework's bundles. It passes each call to a limiter outside the bundle. */
import { isWorkerd } from "../../testing/native.ts";
import { METHODS } from "../../worker/generated/limiter-methods.ts";
import { CREATE_ROUTE } from "../../worker/http/middleware/route-factory.ts";
import { DECIDE_ATTEMPT } from "../../worker/library/attempt.ts";
import { LimiterError } from "../../worker/library/error.ts";
import type { LimiterOptions } from "../../worker/library/types.ts";
import { loadNodeLimiter } from "./node-limiter.ts";
import { createSandboxLimiter } from "./sandbox-limiter.ts";
import { allBundles, GET_SITE_LIMITER } from "./shared-limiter.ts";

const ASYNC_METHODS: readonly string[] = [...METHODS, "attempt"];

const NO_LIMITER =
  "The Worker's main module has not created the site's limiter. Deploy worker.js, and import the limiter's module in it " +
  "before the framework's build. To check the setup, run: npx --no-install onecount check";

function findLimiter(options: LimiterOptions): object {
  if (!isWorkerd) {
    return loadNodeLimiter(options) ?? createSandboxLimiter(ASYNC_METHODS);
  }
  const limiter = allBundles[GET_SITE_LIMITER]?.(options);
  if (limiter === undefined) {
    throw new LimiterError("invalid-config", NO_LIMITER);
  }
  return limiter;
}

/** The first call finds the limiter, because a bundle may be evaluated before the main module creates it. */
export function createRouteLimiter(options: LimiterOptions = {}): object {
  let limiter: object | undefined;
  const call = (name: PropertyKey, args: readonly unknown[]): unknown => {
    limiter ??= findLimiter(options);
    return Reflect.get(limiter, name)(...args);
  };
  return Object.fromEntries([
    ...ASYNC_METHODS.map((name) => [name, async (...args: unknown[]) => call(name, args)]),
    ...["protect", CREATE_ROUTE, DECIDE_ATTEMPT].map((name) => [
      name,
      (...args: unknown[]) => call(name, args),
    ]),
  ]);
}

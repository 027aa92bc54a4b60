/** Creates a site's limiter once, however many bundles evaluate its module. */
import { getTestHooks } from "../../platform/test-hooks.ts";
import { getHotContext } from "../../platform/workers.ts";
import { isWorkerd } from "../../testing/native.ts";
import { canFailDeployment } from "../../worker/engine/platform.ts";
import { warnMisplacedOnce } from "../../worker/engine/warnings/misplaced.ts";
import { buildLimiter } from "../../worker/library/build-limiter.ts";
import type { createLimiter as createCoreLimiter } from "../../worker/library/create-limiter.ts";
import { LimiterError } from "../../worker/library/error.ts";
import type { LimiterOptions } from "../../worker/library/types.ts";
import { allBundles, GET_SITE_LIMITER } from "./shared-limiter.ts";

const ONE_LIMITER = '"onecount/site" has one limiter for the whole Worker, so put all rules into one call';

const OTHER_OPTIONS =
  "a route calls createLimiter with other options than the Worker's main module, whose options apply. " +
  `If you have edited the limiter's module, build the site again. Otherwise note that ${ONE_LIMITER}`;

/** The serialized options of the site's limiter, if this copy of the package has created it. */
let ownOptions: string | undefined;

/** Each bundle has its own objects for the plug-ins. */
const serialize = ({ env: _env, plugins, ...others }: LimiterOptions): string =>
  JSON.stringify([others, plugins?.map(({ name }) => name)]);

/** A development server in Node does not announce an edit. But a site has one limiter, so other options replace it. */
function replaceInNode(options: LimiterOptions): object {
  const limiter = buildLimiter(options);

  const [hooks, earlierOptions] = [getTestHooks(), ownOptions];
  ownOptions = serialize(options);
  const isEdited = earlierOptions !== undefined && earlierOptions !== ownOptions;
  if (isEdited && hooks?.isInTest === false) {
    hooks.discardLimiters();
  }
  return limiter;
}

function createSiteLimiter(options: LimiterOptions = {}): object {
  // A development server evaluates the module again after each edit, and its new rules must apply.
  if (!isWorkerd) {
    return replaceInNode(options);
  }
  if (getHotContext() !== undefined) {
    return buildLimiter(options);
  }
  const getExisting = allBundles[GET_SITE_LIMITER];
  if (getExisting !== undefined) {
    // At startup, an error stops the deploy. Later, it would fail a visitor's request.
    if (ownOptions !== undefined && ownOptions !== serialize(options) && canFailDeployment()) {
      throw new LimiterError("invalid-config", `createLimiter: ${ONE_LIMITER}`);
    }
    return getExisting(options);
  }
  const limiter = buildLimiter(options);
  ownOptions = serialize(options);
  allBundles[GET_SITE_LIMITER] = (routeOptions) => {
    if (serialize(routeOptions) !== ownOptions) {
      warnMisplacedOnce(limiter, OTHER_OPTIONS);
    }
    return limiter;
  };
  return limiter;
}

/**
 * Creates the one limiter of a full-stack site. Call it once, in a module that both the Worker's main file and your routes
 * import. As in `onecount/core`, it has only the plug-ins that you list. Import those from `onecount/site` too.
 *
 * @example
 * export const limiter = createLimiter({ rules: { reports: { match: false, limit: 5, window: "1h" } } });
 */
export const createLimiter: typeof createCoreLimiter = createSiteLimiter as typeof createCoreLimiter;

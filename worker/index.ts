/** The deployable Worker: a limiter in front of an origin, and the two Durable Object classes it needs. */

import { type Env, omitVariables } from "../platform/env.ts";
import { deployedConfig } from "../presets/deployed-config.ts";
import { handleRequest } from "../presets/front.ts";
import type { ResolvedConfig } from "./config.ts";
import { warmUp } from "./warm-up.ts";

export { KeyOwner, RegionHub } from "../presets/objects.ts";
export { RateLimiter } from "../presets/service-binding.ts";

warmUp(deployedConfig);

const worker: { fetch(request: Request, env: Env, ctx: ExecutionContext): Response | Promise<Response> } = {
  fetch(request, env, ctx) {
    const config = deployedConfig.for(env, ctx);
    return config instanceof Promise
      ? handleFirst(request, env, ctx, config)
      : handleRequest(request, omitVariables(env, config.unusable), config.getBackgroundContext(ctx), config);
  },
};
export default worker;

/** An isolate's first request waits until the rules are read. */
async function handleFirst(
  request: Request,
  env: Env,
  ctx: ExecutionContext,
  pendingConfig: Promise<ResolvedConfig>,
): Promise<Response> {
  const config = await pendingConfig;
  return handleRequest(
    request,
    omitVariables(env, config.unusable),
    config.getBackgroundContext(ctx),
    config,
  );
}

/** The deployable Worker: a limiter in front of an origin, and the two Durable Object classes it needs. */

import { type Env, omitVariables } from "../coordinator/env.ts";
import { type Configured, deployed } from "./config.ts";
import { handle } from "./front.ts";

export { KeyOwner } from "../coordinator/key-owner.ts";
export { RegionHub } from "../coordinator/region-hub.ts";
export { RateLimiter } from "./api/service-binding.ts";

const worker: { fetch(request: Request, env: Env, ctx: ExecutionContext): Response | Promise<Response> } = {
  fetch(request, env, ctx) {
    const config = deployed.for(env, ctx);
    return config instanceof Promise
      ? handleFirst(request, env, ctx, config)
      : handle(request, omitVariables(env, config.unusable), config.backgroundOf(ctx), config);
  },
};
export default worker;

/** An isolate's first request waits until the rules are read. */
async function handleFirst(
  request: Request,
  env: Env,
  ctx: ExecutionContext,
  configured: Promise<Configured>,
): Promise<Response> {
  const config = await configured;
  return handle(request, omitVariables(env, config.unusable), config.backgroundOf(ctx), config);
}

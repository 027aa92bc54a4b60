import type { OnecountLimiter } from "../worker/library/types.ts";
import { Server } from "../worker/service/server.ts";
import { checkRulesAreComplete } from "../worker/setup/startup-checks.ts";
import { RateLimiter } from "./service-binding.ts";

/**
 * Returns the entrypoint through which other Workers use this limiter with `connectLimiter`. Export it as `RateLimiter`.
 * It also has the methods of the class `RateLimiter`.
 *
 * @example
 * import { serveLimiter } from "onecount/service";
 * export const RateLimiter = serveLimiter(limiter);
 */
export function serveLimiter(limiter: Pick<OnecountLimiter, "settle">): typeof RateLimiter {
  checkRulesAreComplete();
  const server = new Server(limiter);
  return class extends RateLimiter {
    exchange(version: number, step: string, input: unknown): Promise<object> {
      return server.exchange(this.env, this.ctx, version, step, input);
    }
  };
}

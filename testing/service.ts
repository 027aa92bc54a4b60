/** Takes the place of the limiter's Worker in a Node test that has no service binding. */

import type { Env } from "../platform/env.ts";
import { loadWorkers } from "../platform/workers.ts";
import { createLimiter } from "../presets/create-limiter.ts";
import { serveLimiter } from "../presets/serve-limiter.ts";
import type { LimiterService } from "../worker/service/protocol.ts";

const Service = serveLimiter(createLimiter());

/** The limiter reads its rules from the variable RULES, as an embedded one does. */
export const service: LimiterService = {
  async exchange(...args) {
    const entrypoint: object = new Service({} as ExecutionContext, (await loadWorkers())?.env as Env);
    return (entrypoint as LimiterService).exchange(...args);
  },
};

/** The sites with the object that counts for Wrangler's binding. It loads Node's modules, which the other sites should not pay for. */
import { RateLimiterObject } from "miniflare/dist/src/workers/ratelimit/ratelimit-object.worker.js";

export { default } from "./sites.ts";

export class BindingCounter extends RateLimiterObject {
  constructor(state: DurableObjectState, env: object) {
    super(state, env);
    const { sql } = state.storage;
    // Only experimental Workers have `prepare`. `exec` keeps its statements prepared as well.
    const prepare = (query: string) => sql.exec.bind(sql, query);
    Object.assign(sql, { prepare });
  }
}

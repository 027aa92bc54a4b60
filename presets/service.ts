/** The entry `onecount/service`. A bundler drops the server, and with it the engine, from an application. */
export { REFUSE } from "../worker/http/small-body.ts";
export { LimiterError } from "../worker/library/error.ts";
export { toHeaders, toResponse } from "../worker/library/to-response.ts";
export { type ConnectedLimiter, type ConnectOptions, connectLimiter } from "../worker/service/client.ts";
export { getLimitResult } from "../worker/service/remote-result.ts";
export { serveLimiter } from "./serve-limiter.ts";

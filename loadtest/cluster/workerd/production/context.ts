/** Tracks which request or Durable Object the running code belongs to. Code outside of both runs under the rules of local workerd. */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Clock } from "./clock.ts";
import type { Lifetime } from "./lifetime.ts";

export interface RuntimeContext {
  readonly clock: Clock;
  /** `undefined` in a Durable Object, which outlives its requests. */
  readonly lifetime: Lifetime | undefined;
  /** Calls to Cloudflare services. In a Durable Object each incoming event resets the count. */
  calls: number;
  /** Calls over service bindings. */
  workerCalls: number;
}

export const contexts = new AsyncLocalStorage<RuntimeContext>();

/** An event has reached a context. */
export function beginEvent(context: RuntimeContext): void {
  context.clock.sync();
  if (context.lifetime === undefined) {
    Object.assign(context, { calls: 0, workerCalls: 0 });
  }
}

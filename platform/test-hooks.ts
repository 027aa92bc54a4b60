/**
 * The points at which `onecount/testing` and the in-memory runtime for Node take over. A deployed Worker has
 * no hooks. They are stored on the global object, because a test runner may load this package more than once.
 */
import type { Client } from "../shared/isolate/clients/client.ts";
import type { EventLog } from "../shared/log-events.ts";
import type { RequestAttributes } from "../shared/request/attributes.ts";

/** Sends the lease request that is due for a client. */
export interface ClientFlusher {
  flush(client: Client, ctx: { waitUntil(work: Promise<unknown>): void }): void;
}

export interface TestHooks {
  /** True once `onecount/testing` is imported. */
  readonly isInTest: boolean;
  /** Takes the place of the logs of isolates and owners. */
  readonly log: Pick<EventLog, "formatLine"> & {
    /** Called with the key of a request whose IP address may be missing. */
    checkKey(key: string, request: RequestAttributes): void;
  };
  /** Set in a Node test. Returns a stand-in for the service binding of `connectLimiter`. */
  getService?: () => Promise<object>;
  startTimer(callback: () => void, ms: number): unknown;
  stopTimer(timer: unknown): void;
  /** Registers a function that discards state when the limiters are next reset. */
  onReset(discard: () => void): void;
  /** Calls those functions, and keeps the Durable Objects. */
  discardLimiters(): void;
  /** Called when a lease request has failed, so that it can be repeated as soon as a simulated outage ends. */
  onLeaseFailure(client: Client, flusher: ClientFlusher): void;
  /**
   * Returns `env` with the Durable Objects of the current test.
   * @param exported the Worker's exports
   * @param ctx the state of the Durable Object that is starting, if the caller is one
   */
  bindObjects<Env extends object>(env: Env, exported: object | undefined, ctx?: object): Env;
}

export interface HookedGlobal {
  __onecountTestHooks?: TestHooks;
}

export const getTestHooks = (): TestHooks | undefined => (globalThis as HookedGlobal).__onecountTestHooks;

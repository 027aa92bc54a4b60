import type { CallObservers } from "../hooks/observers.ts";

/** The part of a request's execution context that calls to owners and hubs need. */
export interface WaitUntilContext {
  waitUntil(work: Promise<unknown>): void;
  /** What is known of the event that this context belongs to. The default is "request". */
  readonly kind?: ContextKind;
  /** True if a disconnect does not cancel the work, as in a Durable Object. */
  readonly outlivesClient?: boolean;
  /** True if a hub connection closes after its first frame, because an open socket would keep the context alive. */
  readonly readsOneFrame?: boolean;
  /** Changes `kind` to "other", because the runtime will soon cancel this context. */
  makeBrief?(): void;
  /** The HTTP request that is being handled, if the caller has passed it. */
  readonly request?: Request | undefined;
  /** Set if the limiter that was called has observers. */
  observers?: CallObservers | undefined;
}

/**
 * Background work delays no HTTP response. But it keeps a Durable Object awake and billed, and a cron run or
 * a queue batch ends only after it. The platform does not say which of these is running, so only the caller's
 * arguments can.
 *
 * - `request`: an HTTP request in a Worker. Background work may last for 28 s.
 * - `maybe-request`: an HTTP request, which may be in a Durable Object. It holds a long connection only in a
 *   busy isolate.
 * - `other`: anything else. Background work ends about a second after the call.
 */
export type ContextKind = "request" | "maybe-request" | "other";

/** True if background work should end about a second after the call. */
export const isBrief = ({ kind = "request" }: WaitUntilContext): boolean => kind !== "request";

/** The public types of the option `plugins`. The hooks of the package's own plug-ins are in `plugin-hooks.ts`. */
import type { DecisionSource } from "../../../shared/isolate/decision-source.ts";
import type { RejectionReason } from "../rejection-reason.ts";

/** A client's quota under one rule, after the request. */
export interface ObservedQuota {
  /** The rule's name. */
  readonly rule: string;
  /** `Infinity` under an unlimited plan or override, like `remaining`. */
  readonly limit: number;
  readonly remaining: number;
  /** When quota becomes available again, as Unix time in milliseconds. */
  readonly resetAt: number;
}

/** A decision, as an observer receives it. It is a frozen copy that shares nothing with the limiter. */
export interface DecisionEvent {
  /** True if the request was allowed. */
  readonly allowed: boolean;
  /** Why the request was rejected, as in a result. It is `undefined` if the request was allowed. */
  readonly reason?: RejectionReason | undefined;
  /** How many milliseconds the request has waited for Durable Objects and in queues. It is 0 for a local decision. */
  readonly waitedMs?: number;
  /** The name of the rule that rejects the request for longest, else of the rule whose owner was asked, else of the first rule. */
  readonly rule: string;
  /** The hash of the client's key under that rule, as 32 hex digits. The HTTP API accepts it with `"by": "hash"`. */
  readonly keyHash: string;
  /** The request's cost under that rule. If the response determines the cost, this is the reserved cost. */
  readonly cost: number;
  /**
   * How the request was decided: `credit` or `blocked` (locally, without I/O), `owner` (by the key's Durable
   * Object), or `degraded` (the owner was unreachable).
   */
  readonly how: DecisionSource;
  /**
   * The `rule`, `limit`, `remaining` and `resetAt` of each matching rule, except rules that are in shadow mode or
   * only tag requests.
   */
  readonly quotas: readonly ObservedQuota[];
  /** The HTTP request, or `undefined` if the caller supplied the key, as in `limiter.limit`. */
  readonly request: { readonly method: string; readonly path: string } | undefined;
  /** The code of the data center, such as `LHR`. */
  readonly pop: string;
  /** Unix time in milliseconds. */
  readonly time: number;
}

/**
 * A plug-in that receives every decision. It cannot change a decision or fail a request.
 *
 * @example
 * const logRejections: Observer = {
 *   name: "log-rejections",
 *   onDecision(event) {
 *     if (!event.allowed) console.log(event.rule, event.keyHash, event.reason);
 *   },
 * };
 * export default createLimiter({ plugins: [logRejections] }).protect(handler);
 */
export interface Observer<Env = unknown> {
  /** Identifies the observer in the log. Limiters that a handler creates share their counters only if these names are equal. */
  readonly name: string;
  /**
   * Called once for each request that a rule matches, after the decision. The response does not wait for a
   * returned promise, which runs under `waitUntil`. The first error is logged as `plugin-failed`, and later
   * decisions are still delivered.
   * @param env a frozen copy of the Worker's bindings
   */
  onDecision(event: DecisionEvent, env: Env): unknown;
}

/** A plug-in of this package, such as `usage` from `onecount/usage`. */
export interface BuiltInPlugin {
  readonly kind: "built-in";
  readonly name: "metrics" | "accuracy" | "usage" | "api" | "dashboard";
}

export type Plugin<Env = unknown> = BuiltInPlugin | Observer<Env>;

/** What comes of asking: a decision, or none. There is no field that reads as a "yes" when nobody said so. */

/** What one rule says to a key. */
export interface Quota {
  readonly rule: string;
  readonly limit: number;
  /** Cost that is left. */
  readonly remaining: number;
  /** When quota comes back, in milliseconds since 1970. */
  readonly resetAtMs: number;
}

/** A decision of the limiter. */
interface Decided {
  /** The rule that denied, else the one that was asked for. */
  readonly rule: string;
  /** `credit`, `owner`, `blocked`, or `degraded`: the owner was not reached, and the rule's `on_failure` decided. */
  readonly how: string;
  readonly limit: number;
  /** Cost that is left; `undefined` where nobody is told, as under a shadow rule. */
  readonly remaining: number | undefined;
  /** When quota comes back, in milliseconds since 1970; `undefined` where nobody is told. */
  readonly resetAtMs: number | undefined;
  /** Only of several rules that were asked together: what each says. */
  readonly quotas?: readonly Quota[];
}

export interface Admitted extends Decided {
  readonly kind: "admitted";
  /** Of a request that holds its cost: what `settle` wants. */
  readonly receipt?: string;
}

/** A turn that has come. */
export interface Turn extends Admitted {
  readonly receipt: string;
}

export interface Denied extends Decided {
  readonly kind: "denied";
  /** Seconds until trying again may help; `undefined` where waiting does not. */
  readonly retryAfterSeconds: number | undefined;
  /** Of a turn that was waited for: `acquire` goes on with it in the same place, within a minute. */
  readonly ticket?: string;
}

/** Why there is no answer. */
export type Reason =
  /** None in time. The limiter may have counted the request all the same. */
  | "timeout"
  /** No connection, or it broke. */
  | "unreachable"
  /** The token is not the right one, or the Worker has none, or the API is not at this URL: it does not say which. */
  | "unauthorized"
  /** The limiter does not understand, or has no such rule. */
  | "bad-request"
  /** Only of `changeRule`: somebody else's change stands, or many clients would be denied. The message says which. */
  | "unconfirmed"
  /** It failed, or could not reach whom it had to, or its answer makes no sense. */
  | "server";

export interface Failed {
  readonly kind: "failed";
  readonly reason: Reason;
  readonly message: string;
}

export type Outcome = Admitted | Denied | Failed;

/** What comes of a command: it is done, or not. */
export type Done = { readonly kind: "done" } | Failed;

/** What came of a settlement. `isFound` is false if it was settled before, or not in time. */
export type Settled = { readonly kind: "settled"; readonly isFound: boolean } | Failed;

/** What one client used in one period. */
export interface Used {
  readonly key: string;
  /** The beginning of the period: ISO 8601, by UTC. */
  readonly from: string;
  readonly admitted: number;
  readonly denied: number;
}

/** `differs`: periods of which the collectors say different things; null if only one could be asked. */
export type Usage =
  | { readonly kind: "usage"; readonly usage: readonly Used[]; readonly differs: readonly string[] | null }
  | Failed;

/**
 * Whether to go on with a request. Where there is no decision the caller's word holds: `"open"` goes on, `"closed"`
 * does not.
 */
export function admittedOr(outcome: Outcome, whenFailed: "open" | "closed"): boolean {
  if (outcome.kind === "failed") return whenFailed === "open";
  return outcome.kind === "admitted";
}

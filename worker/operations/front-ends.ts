/**
 * Every difference between the front ends of the operations. Each one exists because released programs rely on it.
 * "Differences from the limiter's methods" in docs/reference/http-api.md has the same list.
 *
 * The differences in behavior are the fields of `FrontEnd`. The others concern only parsing and converting:
 *
 * | | `createLimiter` (`limiter/`) | HTTP API and service binding (`requests-api.ts`) |
 * |---|---|---|
 * | A cost of 0 | Works like `peek` | Invalid |
 * | A negative cost in `limit` | Invalid | Sent as a refund |
 * | An empty key | One shared counter | Invalid |
 * | A ban of 0 seconds | Changes nothing | Invalid |
 * | A limit for one call, and the client's IP address | The options `limit` and `request` | `limit` and `ip`, only in the binding |
 * | `drain` | Not offered | Passed on to `limit` |
 * | Counting under another window | The option `window` | Not offered |
 * | A quota that the isolate can only estimate | Reported | `remaining` and its entry in `quotas` are absent |
 * | The dashboard's timeline (`Caller.publish`) | Omits changes | Shows commands |
 * | `admitted`, `how`, `resetAt`, `retryAfterSeconds` | Absent | Present, and deprecated |
 */

export interface FrontEnd {
  /** `block` replaces a ban that would last longer. Otherwise it does so only on request. */
  readonly replacesLongerBan: boolean;
  /** `block` resolves only when this isolate has received the ban, or after 3 seconds. */
  readonly waitsForBan: boolean;
  /**
   * A call without a plan keeps the limit that the Worker's code gave the client last. Otherwise it gets the rule's.
   */
  readonly keepsLastLimit: boolean;
  /** A reservation that times out returns a ticket, which keeps its position in the queue. */
  readonly keepsQueuePosition: boolean;
  /**
   * Commands and adjustments come from an operator. `key=bob` then means the client bob, and a key that no client can
   * have is an error. In code, a key means what it means in `limit`, and such a key is only logged.
   */
  readonly isOperator: boolean;
  /** `limit` under a concurrency limit releases its slot at once and logs a warning. Otherwise it is an error. */
  readonly toleratesConcurrencyLimit: boolean;
}

/** The methods of `createLimiter`. */
export const LIBRARY: FrontEnd = {
  replacesLongerBan: false,
  waitsForBan: true,
  keepsLastLimit: false,
  keepsQueuePosition: false,
  isOperator: false,
  toleratesConcurrencyLimit: false,
};

/** The HTTP API and the service binding. The Node client, the CLI and the dashboard use the HTTP API. */
export const API: FrontEnd = {
  replacesLongerBan: true,
  waitsForBan: false,
  keepsLastLimit: true,
  keepsQueuePosition: true,
  isOperator: true,
  toleratesConcurrencyLimit: false,
};

/** `messageLimiter`. An error for each message would break the application's connections. */
export const getMessageFrontEnd = (): FrontEnd => ({ ...API, toleratesConcurrencyLimit: true });

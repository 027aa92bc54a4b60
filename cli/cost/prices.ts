/**
 * Cloudflare's prices, and the cost of a run at those prices. No other file contains a price.
 *
 * Estimates exclude stored bytes, the CPU time of Workers, and the paid plan's base fee and included monthly
 * usage. A small site therefore pays less than estimated, and often nothing.
 */

/** A price list, in US dollars per million units. */
export interface Prices {
  /** The "last updated" date that each pricing page showed when it was read. */
  readonly asOf: { readonly durableObjects: string; readonly workers: string };
  readonly sources: { readonly durableObjects: string; readonly workers: string };
  readonly workerRequests: number;
  /** RPC calls, HTTP requests, opened WebSockets and alarm invocations. */
  readonly objectRequests: number;
  /** Gigabytes of memory multiplied by seconds of active time. */
  readonly gigabyteSeconds: number;
  /** Deleting a row and setting an alarm each count as a write. */
  readonly rowsWritten: number;
  readonly rowsRead: number;
}

export const PRICES: Prices = {
  asOf: { durableObjects: "2026-06-19", workers: "2026-07-07" },
  sources: {
    durableObjects: "https://developers.cloudflare.com/durable-objects/platform/pricing/",
    workers: "https://developers.cloudflare.com/workers/platform/pricing/",
  },
  workerRequests: 0.3,
  objectRequests: 0.15,
  gigabyteSeconds: 12.5,
  rowsWritten: 1,
  rowsRead: 0.001,
};

/** The Free plan's daily limits. Beyond them, calls fail until midnight UTC. */
export const FREE_PLAN = {
  requests: 100_000,
  objectRequests: 100_000,
  rowsWritten: 100_000,
  rowsRead: 5_000_000,
  gigabyteSeconds: 13_000,
} as const;

/**
 * A Durable Object is billed for 128 MB regardless of what it uses. The price list counts 1,000 MB per
 * gigabyte.
 */
export const OBJECT_GIGABYTES = 0.128;
/** This many incoming WebSocket messages are billed as one request. Outgoing messages are free. */
export const SOCKET_MESSAGES_PER_REQUEST = 20;

const MILLION = 1_000_000;

/** The resources that a run used. */
export interface Usage {
  /** Requests that the Workers handled. */
  readonly requests: number;
  /** Requests to Durable Objects, including opened WebSockets and alarm invocations. */
  readonly objectRequests: number;
  readonly rowsWritten: number;
  readonly rowsRead: number;
  /**
   * The total active time of all Durable Objects, in seconds. Idle time during which an object could
   * hibernate is free, even before it hibernates.
   */
  readonly objectSeconds: number;
  /** WebSocket messages that Durable Objects received. Defaults to 0. */
  readonly socketMessages?: number;
}

/** Every field is an amount in US dollars, not a quantity or a unit price. */
export interface Bill {
  readonly objectRequests: number;
  readonly objectDuration: number;
  readonly rowsWritten: number;
  readonly rowsRead: number;
  /** The sum of the four fields above, which is the cost that the limiter adds. */
  readonly total: number;
  /** `total` per million Worker requests, or 0 if there were none. */
  readonly perMillion: number;
  /**
   * The cost of the Workers' own requests. It is not part of `total`, because it is the same without a
   * limiter.
   */
  readonly workerRequests: number;
}

export function estimateBill(usage: Usage, prices: Prices = PRICES): Bill {
  const toDollars = (amount: number, price: number): number => (amount / MILLION) * price;
  const calls = usage.objectRequests + (usage.socketMessages ?? 0) / SOCKET_MESSAGES_PER_REQUEST;
  const parts = {
    objectRequests: toDollars(calls, prices.objectRequests),
    objectDuration: toDollars(usage.objectSeconds * OBJECT_GIGABYTES, prices.gigabyteSeconds),
    rowsWritten: toDollars(usage.rowsWritten, prices.rowsWritten),
    rowsRead: toDollars(usage.rowsRead, prices.rowsRead),
  };
  const total = parts.objectRequests + parts.objectDuration + parts.rowsWritten + parts.rowsRead;
  return {
    ...parts,
    total,
    perMillion: usage.requests === 0 ? 0 : (total / usage.requests) * MILLION,
    workerRequests: toDollars(usage.requests, prices.workerRequests),
  };
}

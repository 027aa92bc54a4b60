/**
 * Types for the local cluster's description (`cluster.json`), and for the test traffic that the dashboard can
 * ask the cluster to send.
 */

/** An example request that a rule covers. */
export interface ExampleRequest {
  readonly rule: string;
  readonly method: string;
  readonly path: string;
  /** True if the rule counts by IP address only. */
  readonly isByAddress: boolean;
}

/** The rule that the demo uses. */
export interface DemoRule extends ExampleRequest {
  readonly limit: number;
  readonly threshold: number;
  readonly windowMs: number;
}

export interface ClusterInfo {
  /** The admin token of this run, for the API on the page's own port. */
  readonly token: string;
  readonly pops: readonly { readonly name: string; readonly city: string }[];
  readonly targets: readonly ExampleRequest[];
  /** The rule for the demo, or a message that explains why no rule is suitable. */
  readonly demo: DemoRule | string;
  /** The rule for the demo's last step, which records usage. Without such a rule, the demo omits that step. */
  readonly usage?: ExampleRequest | undefined;
}

/** The response to `GET /api/collectors`: the requests that each of a rule's two collectors has stored. */
export interface StoredUsage {
  readonly a: number;
  readonly b: number;
}

/**
 * The body of `POST /api/send`: `count` requests to one POP, from `clients` consecutive IP addresses
 * beginning with `ip`.
 */
export interface SendTrafficRequest {
  readonly pop: string;
  readonly ip: string;
  readonly path: string;
  readonly method: string;
  readonly count?: number;
  readonly clients?: number;
  /** Omit it to send the requests sequentially. */
  readonly perSecond?: number;
}

/** The result of sending requests. */
export interface SendTrafficResult {
  readonly sent: number;
  readonly admitted: number;
  readonly denied: number;
  /** The number of requests for each kind of decision in `x-onecount`. */
  readonly decisions: Readonly<Record<string, number>>;
}

/**
 * A counter that belongs to an IP address, although its key cannot be derived from that address. Better Auth counts by
 * address and path, for example. The address's owner stores the link, so that a reset of the address finds the counter.
 */
export interface CounterLink {
  /** The name of the rule or its window, such as `auth.10s`. */
  readonly rule: string;
  readonly hash: string;
  /** When the link expires, as Unix time in milliseconds. */
  readonly until: number;
}

/** The duration of a ban or an override. */
export type Seconds = number | "forever";

export interface NetworkOption {
  /**
   * States that the key is a network, such as `198.51.100.0/24`. Otherwise it is an ordinary key, because a client
   * could have chosen it as its user name. A ban wider than /16, or /32 for IPv6, throws unless you add `confirm`.
   */
  readonly network?: boolean | undefined;
  /** Accepts a network of any width, even without `network`. Warning: a typo such as `/2` then bans a quarter of IPv4. */
  readonly confirm?: boolean | undefined;
}

/** A manual change of several clients at once. */

/**
 * The maximum number of clients in one bulk change. Each client has an owner for each plan of its rule, and a
 * request may make at most 1,000 calls.
 */
export const BULK_CHANGE_MAX = 50;

/**
 * The attributes that a group of clients has in common. An attribute is missing if it differs among them, or
 * must not be displayed.
 */
export interface CommonAttributes {
  /** Method and path, user agent and country, where DENIED_DETAILS allows them. */
  readonly path?: string;
  readonly agent?: string;
  readonly country?: string;
  /** The common prefix of their IP addresses, such as `ip=203.0.113.*`, if KEY_DISPLAY allows it. */
  readonly network?: string;
}

// The package exports this type, so this file has no imports.

/**
 * Sent when a client has used a fraction of its limit that the rule's `warn_at` specifies. This is the body
 * of the webhook or of the queue message.
 */
export interface QuotaWarning {
  /** Stays the same when this warning is delivered again, so it can be used for deduplication. */
  readonly id: string;
  /** The rule's name. */
  readonly rule: string;
  /** The readable key, such as `key=acme`, if `key_display` or `KEY_DISPLAY` allows it. Otherwise it is the key's hash. */
  readonly key: string;
  /** The level of `warn_at` that the client has reached. At the level 1, `used` can be below `limit`, if the rest was too little for a request. */
  readonly level: number;
  readonly used: number;
  readonly limit: number;
  /** When the owner detected the usage, as Unix time in milliseconds. */
  readonly at: number;
}

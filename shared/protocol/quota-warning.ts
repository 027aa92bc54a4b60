// The package exports this type, so this file has no imports.

/**
 * Sent when a client has reached a level of the rule's `warn_at` or `warn_remaining`. This is the body of the webhook or of
 * the queue message.
 */
export interface QuotaWarning {
  /** Stays the same when this warning is delivered again, so it can be used for deduplication. */
  readonly id: string;
  /** The rule's name. */
  readonly rule: string;
  /** The readable key, such as `key=acme`, if `key_display` or `KEY_DISPLAY` allows it. Otherwise it is the key's hash. */
  readonly key: string;
  /** Set if `level` is a level of `warn_remaining`. Otherwise it is one of `warn_at`. */
  readonly kind?: "warn_remaining";
  /** The level that the client has reached. At the level 1 of `warn_at`, `used` can be below `limit`, if the rest was too little for a request. */
  readonly level: number;
  readonly used: number;
  readonly limit: number;
  /** The quota and the credits that are left. Only a warning of `warn_remaining` has it. */
  readonly remaining?: number;
  /** When the owner detected the usage, as Unix time in milliseconds. */
  readonly at: number;
}

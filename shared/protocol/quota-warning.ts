// The package exports this type, so this file has no imports.

/**
 * Sent when a client has used the fraction of its limit that the rule's `warn_at` specifies. This is the body
 * of the webhook or of the queue message.
 */
export interface QuotaWarning {
  /** Stays the same when this warning is delivered again, so it can be used for deduplication. */
  readonly id: string;
  /** The rule's name. */
  readonly rule: string;
  /** The readable key if `KEY_DISPLAY` allows it, otherwise its hash. */
  readonly key: string;
  readonly used: number;
  readonly limit: number;
  /** When the owner detected the usage, as Unix time in milliseconds. */
  readonly at: number;
}

// The package declares this type, so its file imports nothing.

/** A client has used the share of its limit that the rule's `warn_at` names. The body of the webhook or the queue's message. */
export interface QuotaWarning {
  /** The same in every repeat of this warning. */
  readonly id: string;
  /** The rule's name. */
  readonly rule: string;
  /** The readable key where `KEY_DISPLAY` allows it, else its hash. */
  readonly key: string;
  readonly used: number;
  readonly limit: number;
  /** When the owner learnt of it, in ms since 1970. */
  readonly at: number;
}

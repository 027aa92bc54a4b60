/** The selected client: a key under a rule. */
export interface SelectedClient {
  /** The rule's name. */
  readonly rule: string;
  /** The readable form. */
  readonly key: string;
  /** 32 hex digits; `null` if unknown. */
  readonly hash: string | null;
  /** The same client under other rules, if known: the rule's name and the key's hash. */
  readonly others?: readonly (readonly [rule: string, hash: string])[];
}

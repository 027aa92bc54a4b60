/** The result of an erasure. The types are public, so this file imports nothing. */

/** What was found and erased. */
export interface ErasedData {
  /** The rules under which a Durable Object had a counter for the client. */
  readonly rules: readonly string[];
  /** The number of rejections and manual changes in the history. */
  readonly history: number;
  /** The number of days with recorded usage, added up over the rules. */
  readonly usage: number;
  /** The number of observations that were stored to measure accuracy. */
  readonly accuracy: number;
}

/** A rule that may still hold data of the client. */
export interface UnreachedRule {
  readonly rule: string;
  /** The parts of the rule's key. A call that names exactly these erases that one key. */
  readonly key: readonly string[];
}

/** The result of `forget`. */
export interface ForgetResult {
  readonly found: ErasedData;
  /** False if some data of the client may remain. */
  readonly complete: boolean;
  readonly unreached: readonly UnreachedRule[];
}

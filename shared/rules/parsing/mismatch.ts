/** The wording of every error about a value in a rule or a variable. */

/** The `found` of a problem whose field does not exist. */
export const UNKNOWN_FIELD = "an unknown field";

/**
 * Returns "expected …, got …".
 * @param allowed describes the valid values. Any further sentences in it are advice, and are printed last.
 */
export function formatMismatch(allowed: string, found: string): string {
  const [expected, ...advice] = allowed.split(/\. (?=[A-Z])/);
  const mismatch =
    found === UNKNOWN_FIELD ? `unknown field, expected ${expected}` : `expected ${expected}, got ${found}`;
  return [mismatch, ...advice].join(". ");
}

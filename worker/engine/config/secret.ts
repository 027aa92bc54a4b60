/** Derives the hash keys from KEY_SECRET. */

/** Used when no KEY_SECRET is set, so that a first try needs no setup. The rules check warns about it. */
const DEVELOPMENT_SECRET = "onecount: no KEY_SECRET is set";

/**
 * Derives 256 bits from the secret, as eight 32-bit integers. Each purpose gets a different value, so one
 * reveals nothing about another.
 * @param purpose part of the hash, so it must not change. "sample" is the purpose of the audit.
 */
export async function deriveSecret(
  purpose: "keys" | "sample",
  secret: string | undefined,
): Promise<Uint32Array> {
  const text = new TextEncoder().encode(`${purpose}:${secret || DEVELOPMENT_SECRET}`);
  return new Uint32Array(await crypto.subtle.digest("SHA-256", text));
}

/** Two secrets derived from KEY_SECRET. Each has 256 bits, as eight 32-bit integers. */
export interface DerivedSecrets {
  /** The secret for hashing keys. */
  readonly keys: Uint32Array;
  /** Chooses the keys that are also counted exactly, to measure accuracy. */
  readonly audit: Uint32Array;
}

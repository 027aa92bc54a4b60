/** Derives the hash keys from the current secret, and from the secrets that may have been in use before it. */

/** The secret of earlier releases without KEY_SECRET. */
const PUBLIC_SECRET = "onecount: no KEY_SECRET is set";

/**
 * Derives 256 bits from the secret, as eight 32-bit integers. Each purpose gets a different value, so one
 * reveals nothing about another.
 * @param purpose part of the hash, so it must not change. "sample" is the purpose of the audit.
 */
export async function deriveSecret(
  purpose: "keys" | "sample",
  secret: string | undefined,
): Promise<Uint32Array> {
  const text = new TextEncoder().encode(`${purpose}:${secret || PUBLIC_SECRET}`);
  return new Uint32Array(await crypto.subtle.digest("SHA-256", text));
}

/** A secret under which entries and usage records may have been stored. */
export interface EarlierSecret {
  readonly keys: Uint32Array;
  /** KEY_SECRET_PREVIOUS, the secret derived from the namespace, or the public constant. */
  readonly kind: "previous" | "derived" | "public";
}

/** Each hash key has 256 bits, as eight 32-bit integers. */
export interface DerivedSecrets {
  /** The secret for hashing keys. */
  readonly keys: Uint32Array;
  /** Chooses the keys that are also counted exactly, to measure accuracy. */
  readonly audit: Uint32Array;
  /** The newest comes first. The list has no duplicates, and does not contain the current secret. */
  readonly earlier: readonly EarlierSecret[];
  /** True if the current secret is the one derived from the namespace. */
  readonly isDerived: boolean;
  /** Why KEY_SECRET_PREVIOUS could not be read. It is then missing from `earlier`. */
  readonly previousProblem?: string | undefined;
}

export interface SecretSources {
  readonly keySecret: string | undefined;
  readonly previous?: string | undefined;
  readonly previousProblem?: string | undefined;
}

/** @param derived the secret of the namespace, or `undefined` if the Worker has no Durable Objects */
export async function deriveSecrets(
  { keySecret, previous, previousProblem }: SecretSources,
  derived: string | undefined,
): Promise<DerivedSecrets> {
  const current = keySecret || derived || PUBLIC_SECRET;
  const kinds = new Map<string | undefined, EarlierSecret["kind"]>([
    [previous, "previous"],
    [derived, "derived"],
    [PUBLIC_SECRET, "public"],
  ]);
  const others = [...kinds].filter(([secret]) => secret && secret !== current);

  const [keys, audit, ...earlier] = await Promise.all([
    deriveSecret("keys", current),
    deriveSecret("sample", current),
    ...others.map(async ([secret, kind]) => ({ keys: await deriveSecret("keys", secret), kind })),
  ]);
  return { keys, audit, earlier, isDerived: current === derived, previousProblem };
}

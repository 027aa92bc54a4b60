/** Compares the bearer token of a request with the tokens of the HTTP API. */

/**
 * Returns the token in the form that is compared. An empty or blank token counts as unset. A variable may
 * also be a number.
 */
export const normalizeToken = (token: unknown): string | undefined =>
  (typeof token === "string" || typeof token === "number" ? String(token).trim() : "") || undefined;

const getBearerToken = (request: Request): string | undefined =>
  /^Bearer +(\S.*)$/i.exec(request.headers.get("Authorization") ?? "")?.[1];

/**
 * Whether the request has a bearer token at all. A wrong token counts as a guess even if no token is
 * configured. Otherwise an attacker could tell whether one is.
 */
export const hasBearerToken = (request: Request): boolean => getBearerToken(request) !== undefined;

export interface TokenMatch {
  /** The position of the first token that matches. */
  readonly index: number;
  /** The token's id for logs, which is the start of its hash. */
  readonly id: string;
}

/**
 * Checks the request's `Authorization: Bearer …` header against the configured tokens. All are hashed to
 * equal length and compared in constant time.
 */
export async function verifyToken(
  request: Request,
  ...tokens: readonly (string | undefined)[]
): Promise<TokenMatch | undefined> {
  const expected = tokens.map(normalizeToken);
  // Tokens that are not set are compared too, so that the response takes equally long.
  const [providedHash, ...hashes] = await Promise.all([
    sha256(getBearerToken(request)?.trim() ?? ""),
    ...expected.map((token) => sha256(token ?? "")),
  ]);
  const index = hashes
    .map((hash, at) => crypto.subtle.timingSafeEqual(hash, providedHash) && expected[at] !== undefined)
    .indexOf(true);
  return index < 0 ? undefined : { index, id: toTokenId(providedHash) };
}

const sha256 = (text: string): Promise<ArrayBuffer> =>
  crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));

const toTokenId = (hash: ArrayBuffer): string => new Uint8Array(hash, 0, 4).toHex();

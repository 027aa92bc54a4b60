/** Verifies the tokens of the HTTP API. ADMIN_TOKEN allows everything, and VIEW_TOKEN is read-only. */
import { hex32 } from "../../shared/keys/hash.ts";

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

/**
 * Checks the request's `Authorization: Bearer …` header against a configured token. On a match, returns the
 * token's id for logs, which is the start of its hash. Returns `undefined` if they differ or no token is
 * configured. Both tokens are hashed to equal length and compared in constant time.
 */
export async function verifyToken(
  request: Request,
  adminToken: string | undefined,
): Promise<string | undefined> {
  const expected = normalizeToken(adminToken);
  const provided = getBearerToken(request);
  // Compare even if no token is configured, so that the response takes equally long.
  const [expectedHash, providedHash] = await Promise.all([
    sha256(expected ?? ""),
    sha256(provided?.trim() ?? ""),
  ]);
  const isMatch = crypto.subtle.timingSafeEqual(expectedHash, providedHash);
  return expected !== undefined && provided !== undefined && isMatch ? toTokenId(expectedHash) : undefined;
}

const sha256 = (text: string): Promise<ArrayBuffer> =>
  crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));

const toTokenId = (hash: ArrayBuffer): string => hex32(new DataView(hash).getUint32(0));

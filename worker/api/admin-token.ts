/** The tokens of the HTTP API: ADMIN_TOKEN may do everything, VIEW_TOKEN may look. */
import { hex32 } from "../../shared/keys/hash.ts";

/** The token as it is compared. One that is empty or blank is none; a variable may be a number. */
export const usable = (token: unknown): string | undefined =>
  (typeof token === "string" || typeof token === "number" ? String(token).trim() : "") || undefined;

const carriedBy = (request: Request): string | undefined =>
  /^Bearer +(\S.*)$/i.exec(request.headers.get("Authorization") ?? "")?.[1];

/** Whether a refused request carried a token at all. Guesses count as such even where no token is set, or their sender could tell. */
export const isGuess = (request: Request): boolean => carriedBy(request) !== undefined;

/**
 * The token's name for logs, the beginning of its hash, if a request carries ADMIN_TOKEN as `Authorization: Bearer …`;
 * `undefined` if it does not, or none is set. Both are hashed, so that they are of one length, and compared in a time
 * that does not depend on where they differ.
 */
export async function tokenOf(request: Request, adminToken: string | undefined): Promise<string | undefined> {
  const expected = usable(adminToken);
  const carried = carriedBy(request);
  // Compared even where no token is set, so that the answer takes as long.
  const [right, said] = await Promise.all([sha256(expected ?? ""), sha256(carried?.trim() ?? "")]);
  const isRight = crypto.subtle.timingSafeEqual(right, said);
  return expected !== undefined && carried !== undefined && isRight ? nameOf(right) : undefined;
}

const sha256 = (text: string): Promise<ArrayBuffer> =>
  crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));

const nameOf = (hash: ArrayBuffer): string => hex32(new DataView(hash).getUint32(0));

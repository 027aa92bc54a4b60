/** Authentication: proves that a request comes from the user that it names. */

const toHex = (bytes: ArrayBuffer): string => new Uint8Array(bytes).toHex();
const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Derives the key that a browser stores instead of the password. The derivation is slow on purpose, to hinder brute-force attacks. */
export async function deriveKey(name: string, password: string): Promise<string> {
  const secret = await crypto.subtle.importKey("raw", encode(password), "PBKDF2", false, ["deriveBits"]);
  const algorithm = {
    name: "PBKDF2",
    hash: "SHA-256",
    salt: encode(`onecount chat ${name}`),
    iterations: 100_000,
  };
  return toHex(await crypto.subtle.deriveBits(algorithm, secret, 256));
}

/**
 * Returns the key from the request's cookie, or `undefined` unless there is exactly one in the format of `deriveKey`.
 * If other spellings were accepted, each would get its own counter in the limiter.
 */
export function readKey({ headers }: { readonly headers: Headers }): string | undefined {
  const cookies = (headers.get("Cookie") ?? "").split(/[;,]/).map((cookie) => cookie.trim());
  const [key, ...others] = cookies.filter((cookie) => cookie.startsWith("key="));
  return others.length === 0 ? /^key=([0-9a-f]{64})$/.exec(key ?? "")?.[1] : undefined;
}

/** Hashes a key for storage, so that a leaked database does not reveal it. */
export const hashKey = async (key: string): Promise<string> =>
  toHex(await crypto.subtle.digest("SHA-256", encode(key)));

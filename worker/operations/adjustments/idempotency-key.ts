import { encodeText, halfSipHash64, hex64 } from "../../../shared/keys/hash.ts";

/**
 * Owners store only a hash of an idempotency key. The hash needs no secret, because it is compared within one client.
 */
export function hashIdempotencyKey(key: string): string {
  const hash = new Int32Array(2);
  halfSipHash64(0, 0, encodeText(key), hash);
  return hex64(hash[0] as number, hash[1] as number);
}

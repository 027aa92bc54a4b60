/**
 * A limiter of version 0.8.0 asks for a preflight's key again, for a request without its unknown headers or its path. If
 * the key is then missing, that limiter treats it as a credential. The application replies without running its function again.
 */
import type { ReducedRequest } from "./protocol.ts";

/** True if the key comes from a part that the reduced request lacks. */
export function isKeyRemoved(key: string, { url, headers }: Request, reduced: ReducedRequest): boolean {
  const kept = new Map(reduced.headers);
  if ([...headers].some(([name, value]) => value === key && !kept.has(name))) {
    return true;
  }
  // An escape may hide the key.
  return reduced.url !== url && (url.includes("%") || url.toLowerCase().includes(key.toLowerCase()));
}

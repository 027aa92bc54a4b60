/**
 * A limiter of version 0.8.0 asks for a preflight's key again, for a request without its unknown headers or its path. If
 * the key is then missing, that limiter treats it as a credential. The application replies without running its function again.
 */
import { isInUnknownHeader, isInUrl } from "../../shared/request/preflight.ts";

/** True if the key comes from a part that the reduced request lacks. */
export function isKeyRemoved(key: string, { url, headers }: Request, reducedUrl: string): boolean {
  const { href, hostname, pathname, searchParams } = new URL(url);
  const attributes = {
    hostname,
    pathname,
    queryValues: [...searchParams.values()],
    client: headers.get("CF-Connecting-IP"),
    headerNames: [...headers.keys()],
    header: (name: string) => headers.get(name) ?? undefined,
  };
  return isInUnknownHeader(key, attributes) || (reducedUrl !== href && isInUrl(key, attributes));
}

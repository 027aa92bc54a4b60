/**
 * Decides whether a shared cache, such as a CDN or a proxy, may serve a response to other clients (RFC 9111
 * and RFC 9213).
 */
import type { EpochMs } from "../../time.ts";

interface ResponseHeaders {
  get(name: string): string | null;
}

/** Each of these replaces `Cache-Control` for some caches only, so any one of them can make a response cacheable. */
export const CDN_CACHE_HEADERS: readonly string[] = [
  "CDN-Cache-Control",
  "Cloudflare-CDN-Cache-Control",
  "Surrogate-Control",
];

/** A directive with an optional value. A quoted value may contain commas. */
const DIRECTIVE = /([\w-]+)(?:\s*=\s*(?:"([^"]*)"|([^\s,;]*)))?/g;

/** Returns false for a response without caching headers, although a cache can be configured to store that too. */
export function isSharedCacheable(headers: ResponseHeaders, now: EpochMs): boolean {
  for (const name of CDN_CACHE_HEADERS) {
    if (allowsSharing(headers.get(name)) === true) {
      return true;
    }
  }
  return allowsSharing(headers.get("Cache-Control")) ?? expiresLater(headers, now);
}

/** Returns `undefined` if the directives leave the decision to `Expires`. */
function allowsSharing(field: string | null): boolean | undefined {
  if (field === null) {
    return undefined;
  }
  const directives = new Map<string, string>();
  for (const [, name = "", quoted, plain] of field.toLowerCase().matchAll(DIRECTIVE)) {
    if (!directives.has(name)) {
      directives.set(name, quoted ?? plain ?? "");
    }
  }
  // With a value, as in `private="Set-Cookie"`, these directives apply only to the headers that they name.
  if (directives.has("no-store") || directives.get("private") === "") {
    return false;
  }
  if (directives.has("public")) {
    return true;
  }
  // Each reuse is validated first, and that request passes the limiter and gets its own headers.
  if (directives.get("no-cache") === "") {
    return false;
  }
  const lifetime = directives.get("s-maxage") ?? directives.get("max-age");
  const durations = [lifetime, directives.get("stale-while-revalidate"), directives.get("stale-if-error")];
  if (durations.some((seconds) => Number.parseInt(seconds ?? "", 10) > 0)) {
    return true;
  }
  return lifetime === undefined ? undefined : false;
}

function expiresLater(headers: ResponseHeaders, now: EpochMs): boolean {
  const expires = headers.get("Expires");
  if (expires === null) {
    return false;
  }
  // Caches count the lifetime from `Date`. An invalid `Expires` means that the response has already expired.
  const sentAt = Date.parse(headers.get("Date") ?? "");
  return Date.parse(expires) > (sentAt < now ? sentAt : now);
}

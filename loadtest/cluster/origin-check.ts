/**
 * Checks the origin of requests to the cluster's API. Only local programs and the cluster's own dashboard are
 * allowed. Any other page in the same browser can also send requests to 127.0.0.1, and with DNS rebinding it could
 * read the responses.
 */
import { quote } from "../../shared/quote.ts";

const LOCAL_HOST = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d{1,5})?$/i;
const ALLOWED_FETCH_SITES: readonly (string | null)[] = [null, "same-origin", "none"];

/** Returns why a request is refused and what is allowed, or `undefined` if the request may pass. */
export function findRefusal({ method, url, headers }: Pick<Request, "method" | "url" | "headers">) {
  const host = headers.get("host") ?? /^https?:\/\/([^/?#]*)/.exec(url)?.[1] ?? "";
  if (!LOCAL_HOST.test(host)) {
    return `the request's Host is ${quote(host)}; allowed are 127.0.0.1, localhost and [::1], with any port`;
  }
  const origin = headers.get("origin");
  if (origin !== null) {
    if (origin.toLowerCase().replace(/^https?:\/\//, "") === host.toLowerCase()) {
      return undefined;
    }
    return `the request's Origin is ${quote(origin)}; allowed are the cluster's own page, http://${host}, and programs that send none`;
  }
  const fetchSite = headers.get("sec-fetch-site");
  if (ALLOWED_FETCH_SITES.includes(fetchSite) || isLinkToPage(method, url, headers)) {
    return undefined;
  }
  return `the request's Sec-Fetch-Site is ${quote(fetchSite)}, so another page sent it; allowed are the cluster's own page, http://${host}, and programs that are no browser`;
}

/** A link from another site may open the dashboard, because that site can neither read nor frame it. */
const isLinkToPage = (method: string, url: string, headers: Headers): boolean =>
  method === "GET" &&
  /^https?:\/\/[^/?#]*\/?$/.test(url) &&
  headers.get("sec-fetch-mode") === "navigate" &&
  headers.get("sec-fetch-dest") === "document";

/** Crawlers that Cloudflare has verified get ten times as much. Anybody can write a crawler's `User-Agent`, so that is not read. */
import { withRateLimit } from "onecount";

export { KeyOwner } from "onecount";

/** Which of the two fields a zone has depends on its plan. With neither, crawlers are visitors like any other. */
function isVerified(request: Request): boolean {
  const cf = request.cf as
    | { verifiedBotCategory?: string; botManagement?: { verifiedBot?: boolean } }
    | undefined;
  return Boolean(cf?.verifiedBotCategory) || cf?.botManagement?.verifiedBot === true;
}

export default withRateLimit((request) => fetch(request), {
  rules: [{ name: "pages", limit: 30, limits: { by: "code", crawler: 300 }, window: "1m" }],
  customerOf: (request) => (isVerified(request) ? { limit: "crawler" } : undefined),
});

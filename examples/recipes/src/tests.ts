/**
 * End-to-end tests pass uncounted if they send the secret TEST_SECRET in `x-test-secret`. A rule's `allow` would do the same, but then the
 * secret stands in the configuration, and each new one begins the rule's counts anew.
 */
import { env } from "cloudflare:workers";
import { withRateLimit } from "onecount";

export { KeyOwner } from "onecount";

const hashOf = (text: string): Promise<ArrayBuffer> =>
  crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));

async function isTest(request: Request): Promise<boolean> {
  const { TEST_SECRET } = env as { TEST_SECRET?: string };
  const sent = request.headers.get("x-test-secret");
  if (!TEST_SECRET || !sent) return false;
  // Hashes have one length, so the time of the comparison tells nothing.
  return crypto.subtle.timingSafeEqual(await hashOf(sent), await hashOf(TEST_SECRET));
}

export default withRateLimit((request) => fetch(request), {
  rules: [{ name: "site", limit: 20, window: "1m" }],
  skip: isTest,
});

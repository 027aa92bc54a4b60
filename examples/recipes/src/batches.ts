/**
 * One request can hold a thousand calls, so each of them counts. A batch passes whole or not at all. Aliases repeat a field within one
 * GraphQL query: limit those in your GraphQL server, which parses the query.
 */
import { type SmallBody, withRateLimit } from "onecount";

export { KeyOwner } from "onecount";

const LIMIT = 100;

async function callsIn(request: Request, body: SmallBody): Promise<number> {
  // tRPC names its calls in the path, as in /trpc/user.get,post.list?batch=1.
  const { pathname } = new URL(request.url);
  const inPath = pathname.split(/,|%2c/i).length;
  if (request.method !== "POST" || pathname.startsWith("/trpc/")) return inPath;
  // GraphQL sends a list. A body that is too long or no JSON may hold any number of calls, so it costs more than the whole quota.
  const sent = await body.json();
  if (sent === undefined) return LIMIT + 1;
  return Math.max(inPath, Array.isArray(sent) ? sent.length : 1);
}

export default withRateLimit((request) => fetch(request), {
  rules: [{ name: "calls", match: { path: ["/trpc/*", "/graphql"] }, limit: LIMIT, window: "1m" }],
  costOf: callsIn,
});

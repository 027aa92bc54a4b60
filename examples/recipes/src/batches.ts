/**
 * Counts every call in a batch, because one request can contain a thousand calls. A batch is allowed or rejected as a whole.
 * GraphQL aliases can also repeat a field within one query. Limit those in your GraphQL server, which parses the query.
 */
import { createLimiter, type SmallBody } from "onecount";

export { KeyOwner } from "onecount";

const LIMIT = 100;

const limiter = createLimiter({
  rules: { calls: { match: { path: ["/trpc/*", "/graphql"] }, limit: LIMIT, window: "1m" } },
});

async function countCalls(request: Request, body: SmallBody): Promise<number> {
  // tRPC lists its calls in the path, as in /trpc/user.get,post.list?batch=1.
  const { pathname } = new URL(request.url);
  const callsInPath = pathname.split(/,|%2c/i).length;
  if (request.method !== "POST" || pathname.startsWith("/trpc/")) return callsInPath;
  // GraphQL sends an array. A body that is too long or invalid could hide any number of calls, so it costs more than the limit.
  const parsed = await body.json();
  if (parsed === undefined) return LIMIT + 1;
  return Math.max(callsInPath, Array.isArray(parsed) ? parsed.length : 1);
}

export default limiter.protect((request) => fetch(request), {
  cost: (request, { body }) => countCalls(request, body),
});

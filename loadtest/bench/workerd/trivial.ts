/**
 * The simplest possible limiter. It reads the IP address and the clock, updates a Map, and reports the remaining quota
 * in one header. It counts only in its own isolate, and resets all counters when a window ends.
 */
import { body, headers, status } from "./sample-response.ts";

const LIMIT = 300;
const WINDOW_MS = 10_000;

const counts = new Map<string, number>();
let windowEnd = 0;

export default {
  fetch(request: Request): Response {
    const { pathname } = new URL(request.url);
    const client = request.headers.get("CF-Connecting-IP") ?? "";
    const now = Date.now();
    if (now >= windowEnd) {
      counts.clear();
      windowEnd = now + WINDOW_MS;
    }
    const count = (counts.get(client) ?? 0) + 1;
    counts.set(client, count);
    const RateLimit = `"site";r=${Math.max(0, LIMIT - count)};t=${Math.ceil((windowEnd - now) / 1_000)}`;
    return status === 200
      ? Response.json({ ...body, path: pathname }, { headers: { ...headers, RateLimit } })
      : Response.json(body, { status, headers: { ...headers, RateLimit } });
  },
} satisfies ExportedHandler;

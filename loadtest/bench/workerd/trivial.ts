/**
 * The least that a limiter has to do: it reads the client's address and the clock, looks into a Map once, and says in one header
 * what is left. It knows nothing of other places, and forgets everybody at the end of a window. Its answers are the same otherwise.
 */
import { body, headers, status } from "./answer.ts";

const LIMIT = 300;
const WINDOW_MS = 60_000;

const counts = new Map<string, number>();
let ends = 0;

export default {
  fetch(request: Request): Response {
    const { pathname } = new URL(request.url);
    const client = request.headers.get("CF-Connecting-IP") ?? "";
    const now = Date.now();
    if (now >= ends) {
      counts.clear();
      ends = now + WINDOW_MS;
    }
    const count = (counts.get(client) ?? 0) + 1;
    counts.set(client, count);
    const RateLimit = `"site";r=${Math.max(0, LIMIT - count)};t=${Math.ceil((ends - now) / 1_000)}`;
    return status === 200
      ? Response.json({ ...body, path: pathname }, { headers: { ...headers, RateLimit } })
      : Response.json(body, { status, headers: { ...headers, RateLimit } });
  },
} satisfies ExportedHandler;

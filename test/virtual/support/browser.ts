/** A page on another origin, and a Worker that responds to its preflights. */
import type { Isolate, Scope } from "./deployment.ts";

export const CLIENT_IP = "203.0.113.1";

const Origin = "https://app.example";
export const PREFLIGHT = { method: "OPTIONS", headers: { Origin, "Access-Control-Request-Method": "POST" } };
export const POST = { method: "POST", headers: { Origin } };
export const CORS = { "Access-Control-Allow-Origin": Origin, "Access-Control-Allow-Methods": "POST" };

/** The path `/invalid` gets a 400. */
export const respondWithCors = ({ method, url }: Request): Response =>
  method === "OPTIONS"
    ? new Response(null, { status: 204, headers: CORS })
    : new Response("done", { status: url.endsWith("/invalid") ? 400 : 200 });

export function createCorsWorker({ createLimiter, rules }: Scope) {
  const limiter = createLimiter({ rules });
  return { limiter, fetch: limiter.protect(respondWithCors).fetch };
}

type Fetcher = Pick<Isolate, "fetch">;

/** Returns how many requests succeed. A browser sends a request only if its preflight has passed. */
export async function postFromBrowser(
  [forPreflights, forRequests = forPreflights]: readonly [Fetcher, Fetcher?],
  count: number,
  path = "/",
): Promise<number> {
  let served = 0;
  for (let sent = 0; sent < count; sent += 1) {
    if ((await forPreflights.fetch(path, PREFLIGHT)).ok) {
      served += Number((await forRequests.fetch(path, POST)).ok);
    }
  }
  return served;
}

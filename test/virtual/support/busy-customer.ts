/** A customer whose requests pass a middleware, so that its isolates take leases. */
import type { Deployment, Isolate, Scope } from "./deployment.ts";

/** The rule is `api`, and the customer is `ann`. Each response has a cost of 3 in the header `x-cost`. */
export function worker({ createLimiter, rules }: Scope) {
  const limiter = createLimiter({ rules });
  const respond = () => new Response("ok", { headers: { "x-cost": "3" } });
  return { limiter, fetch: limiter.protect(respond, "api", { key: () => "ann" }).fetch };
}

/** Sends ten requests per second, and counts the allowed ones. */
export async function send(
  site: Pick<Deployment, "advance">,
  isolate: Pick<Isolate, "fetch">,
  count: number,
) {
  let allowed = 0;
  for (let sent = 0; sent < count; sent += 1) {
    const response = await isolate.fetch("/");
    await response.text();
    allowed += Number(response.ok);
    await site.advance(100);
  }
  return allowed;
}

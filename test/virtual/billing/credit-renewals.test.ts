/** The credits of a long request stay reserved for as long as it runs. */
import { expect, it } from "vitest";
import { deploy, MINUTE, type Scope, SECOND } from "../support/deployment.ts";

const IP = "203.0.113.1";

/** A client with credits starts a request that holds 8,000 of them, and that costs 500 in the end. */
async function startLongRequest(ms: number) {
  const cost = { by: "response-header:x-cost", hold: 8_000, max: 8_000 } as const;
  const site = await deploy({
    rules: { work: { match: { path: "/**" }, limit: 0, window: "month", cost } },
    worker({ createLimiter, rules, sleep }: Scope) {
      const limiter = createLimiter({ rules });
      const handle = async ({ url }: Request) => {
        await sleep(url.endsWith("/slow") ? ms : 0);
        return new Response(null, { headers: { "x-cost": "500" } });
      };
      return { limiter, fetch: limiter.protect(handle).fetch };
    },
  });
  const [first, second] = site.startIsolates(2);
  await first.limiter.topUp("work", IP, 10_000, { carryOver: true });
  await site.advance(3 * SECOND);
  const running = first.fetch("/slow");
  return { site, second, running };
}

it("a running request keeps its credits reserved after its busy owner restarts", async () => {
  const { site, second, running } = await startLongRequest(10 * MINUTE);
  // These calls keep the owner in memory, and write nothing.
  for (let seconds = 0; seconds < 330; seconds += 5) {
    await Promise.all([second.limiter.peek("work", IP), site.advance(5 * SECOND)]);
  }
  site.resetObjects("owner");
  expect((await second.fetch("/")).headers.get("Retry-After")).toBe("1");
  await running;
});

/** A customer with credits moves to a smaller plan while an isolate still holds a lease of the larger one. */
import { describe, expect, it } from "vitest";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { MINUTE, SECOND } from "../support/deployment.ts";
import { deployRule } from "../support/single-rule.ts";

const CREDITS = 500;
/** The larger plan has to reach the owner between a grant and its release. Its time depends on the world. */
const DELAYS = Array.from({ length: 25 }, (_, index) => 4 * index);

/** Uses up the smaller plan's quota, sends `[POP, delay, options]` for each request, and returns the spent credits. */
async function spendCredits(...requests: ["london" | "chicago" | "tokyo", number, object][]) {
  const { site, isolate } = await deployRule({ window: "month", limit: 100, limits: { pro: 30_000 } });
  const pops = { london: isolate, chicago: site.startIsolate("ORD"), tokyo: site.startIsolate("NRT") };
  await pops.london.limiter.topUp("api", "ann", CREDITS, { carryOver: true });
  for (const { limiter } of [pops.chicago, pops.tokyo, ...Array(20).fill(pops.london)]) {
    await limiter.limit("api", "ann", { plan: "pro", cost: 10 });
  }
  await Promise.all(
    requests.map(async ([pop, delay, options]) => {
      await site.advance(delay);
      expect(await pops[pop].limiter.limit("api", "ann", options)).toMatchObject({ success: true });
    }),
  );
  await site.advance(30 * SECOND);
  const { credits = 0 } = await pops.london.limiter.peek("api", "ann");
  return CREDITS - credits;
}

it("overlapping requests pay once while the lease of the larger plan returns", async () => {
  for (const delay of DELAYS) {
    const spent = await spendCredits(
      ["chicago", 0, { cost: 1 }],
      ["tokyo", delay, { cost: 6 }],
      ["tokyo", delay + 1, { cost: 12 }],
    );
    expect(spent, `after ${delay} ms`).toBe(1 + 6 + 12);
  }
});

it("overlapping requests pay once while another POP still names the larger plan", async () => {
  for (const delay of DELAYS) {
    const spent = await spendCredits(
      ["tokyo", 0, { cost: 6 }],
      ["tokyo", 1, { cost: 12 }],
      ["london", delay, { plan: "pro", cost: 3000 }],
    );
    expect(spent, `after ${delay} ms`).toBe(6 + 12);
  }
});

describe.each(SETUPS)("a plan that ends while its requests run, in the %s setup", (setup) => {
  /** Starts five slow requests under a plan, and then one under the small plan. Returns the spent credits. */
  async function spendInFlight(way: "middleware" | "attempt", plan: string, status = 200): Promise<number> {
    const { site, isolate: london } = await deployRule(
      { window: "month", limit: 100, limits: { pro: 100_000 }, count: "successes" },
      {
        worker(scope) {
          const limiter = setUpLimiter(setup, scope);
          const handle = () => scope.sleep(10 * SECOND).then(() => new Response(null, { status }));
          const getPlan = ({ headers }: Request) => headers.get("x-plan") ?? undefined;
          const attempt = async (request: Request): Promise<Response> => {
            const keys = { api: { key: "ann", plan: getPlan(request) } };
            const { value } = await limiter.attempt(keys, handle, { failed: ({ ok }) => !ok });
            return value as Response;
          };
          const { fetch } = limiter.protect(handle, { key: () => "ann", plan: getPlan });
          return { limiter, fetch: way === "attempt" ? attempt : fetch };
        },
      },
    );
    await london.limiter.topUp("api", "ann", CREDITS, { carryOver: true });
    await london.limiter.limit("api", "ann", { plan: "pro", cost: 200 });

    const responses: Promise<Response>[] = [];
    for (let sent = 0; sent < 5; sent += 1) {
      responses.push(london.fetch("/", { headers: { "x-plan": plan } }));
      await site.advance(SECOND);
    }
    responses.push(site.startIsolate("ORD").fetch("/"));
    expect((await Promise.all(responses)).map((response) => response.status)).toEqual(Array(6).fill(status));

    await site.advance(3 * MINUTE);
    return CREDITS - ((await london.limiter.peek("api", "ann")).credits ?? 0);
  }

  it.each(["middleware", "attempt"] as const)("has covered those of a %s", async (way) => {
    expect(await spendInFlight(way, "pro")).toBe(1);
  });

  it.each(["middleware", "attempt"] as const)(
    "leaves the others of a %s to credits, if they count",
    async (way) => {
      expect(await spendInFlight(way, "free")).toBe(6);
      expect(await spendInFlight(way, "free", 400)).toBe(0);
    },
  );
});

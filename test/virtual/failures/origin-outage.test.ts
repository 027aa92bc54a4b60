/** An outage behind the limiter, or another limiter's rejection, is neither a client's failure nor its success. */
import { describe, expect, it } from "vitest";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy, type Rules, type Scope } from "../support/deployment.ts";

const LOGIN = { match: { path: "/*" }, limit: 3, window: "15m", count: "failures" } as const;

/** The path is the status, or `/throw`. */
function respond(request: Request): Response {
  const outcome = new URL(request.url).pathname.slice(1);
  if (outcome === "throw") {
    throw new RangeError("wrong password");
  }
  return new Response(null, { status: Number(outcome) });
}

describe.each(SETUPS)("%s", (setup) => {
  const protect = (scope: Scope) => setUpLimiter(setup, scope).protect(respond);

  const attempt = (scope: Scope) => {
    const limiter = setUpLimiter(setup, scope);
    return {
      async fetch(request: Request): Promise<Response> {
        const failed = (response: Response) => !response.ok;
        const { value, rejection } = await limiter.attempt({ login: request }, () => respond(request), {
          failed,
        });
        return rejection ? scope.toResponse(rejection) : value;
      },
    };
  };

  /** Sends three requests with this outcome, and returns the status of a further one. */
  async function sendAfter(worker: (scope: Scope) => unknown, outcome: number | "throw", count: unknown) {
    const site = await deploy({ rules: { login: { ...LOGIN, count } } as Rules, worker });
    const isolate = site.startIsolate();
    for (let sent = 0; sent < 3; sent += 1) {
      const status = await isolate.fetch(`/${outcome}`).then(
        (response) => response.status,
        () => "throw",
      );
      expect(status).toBe(outcome);
    }
    return (await isolate.fetch("/200")).status;
  }

  describe.each([
    ["a middleware", protect],
    ["attempt", attempt],
  ])("in %s", (_, worker) => {
    it.each([429, 502, 503, 504, 520, 530])(
      "status %i is neither a failure nor a success",
      async (status) => {
        expect(await sendAfter(worker, status, "failures")).toBe(200);
        expect(await sendAfter(worker, status, "successes")).toBe(200);
        expect(await sendAfter(worker, status, undefined)).toBe(429);
      },
    );

    it.each([401, 500, "throw"] as const)("the outcome %s is a failure", async (outcome) => {
      expect(await sendAfter(worker, outcome, "failures")).toBe(429);
    });
  });

  it("a rule that lists the status counts it", async () => {
    expect(await sendAfter(protect, 503, { status: ["4xx", "5xx"] })).toBe(429);
    expect(await sendAfter(protect, "throw", { status: [502] })).toBe(429);
  });

  it("the rejections of a route's middleware start no ban for failures", async () => {
    const rules: Rules = {
      errors: { ...LOGIN, limit: 20, block_for: "1d" },
      route: { match: false, limit: 10, window: "1m" },
    };
    const worker = (scope: Scope) => {
      const limiter = setUpLimiter(setup, scope);
      return limiter.protect(limiter.protect(respond, "route").fetch);
    };
    const isolate = (await deploy({ rules, worker })).startIsolate();
    for (let sent = 1; sent < 35; sent += 1) {
      await isolate.fetch("/200");
    }
    const { status, headers } = await isolate.fetch("/200");
    expect(status).toBe(429);
    expect(Number(headers.get("Retry-After"))).toBeLessThan(120);
  });
});

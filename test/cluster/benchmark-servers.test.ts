/** The Workers that the benchmarks measure start, and apply their rules. */
import { expect, it } from "vitest";
import { startOnecount } from "../../loadtest/bench/latency-limiters.ts";
import { withScope } from "../../loadtest/bench/scope.ts";
import { ACCURACY_TEST, countAllowed } from "../../loadtest/bench/throughput-middleware.ts";

it("the latency benchmark has a limited path and a free one", () =>
  withScope(async (scope) => {
    const limiter = await startOnecount(scope, "auto");
    expect(await limiter.free?.(2)).toMatchObject({ decision: "unlimited" });
    expect(await limiter.limited(0, "10.0.0.2")).toMatchObject({ decision: "credit" });
  }));

it("the POPs of the middleware benchmark share one limit", async () => {
  const allowed = await countAllowed("hono", "onecount");
  expect(allowed).toBeGreaterThanOrEqual(ACCURACY_TEST.limit);
  expect(allowed).toBeLessThanOrEqual(35);
});

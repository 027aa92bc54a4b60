/** In a long window, a quota header is true or absent. */
import { expect, it } from "vitest";
import { deploy } from "../support/deployment.ts";

it("a claim ends an older estimate, so that no header reports quota that other isolates have used", async () => {
  const site = await deploy({
    rules: { demo: { match: { path: "/" }, limit: 10, window: "1h", threshold: 4 } },
  });
  const [london, paris, chicago, tokyo] = ["LHR", "CDG", "ORD", "NRT"].map((pop) => site.startIsolate(pop));
  const readRemaining = async (route: readonly (typeof london)[]) => {
    const remaining: (string | undefined)[] = [];
    for (const isolate of route) {
      remaining.push((await isolate?.fetch())?.headers.get("RateLimit")?.match(/r=(\d+)/)?.[1]);
      await site.advance(400);
    }
    return remaining;
  };

  await readRemaining([london, london, london, paris, paris, london]);
  await site.advance(3_000);
  expect(await readRemaining([chicago, tokyo, paris])).toEqual(["3", "2", "1"]);
  expect(await readRemaining([london])).toBeOneOf([["0"], [undefined]]);
});

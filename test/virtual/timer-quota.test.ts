/** workerd allows one invocation 10,000 timers. */
import { expect, it } from "vitest";
import { deploy } from "./support/deployment.ts";

it("5,200 calls at once are decided by their owners", async () => {
  const site = await deploy({ rules: { mail: { limit: 1, window: "24h", owners: 4 } } });
  const sources = await site
    .startIsolate()
    .run(({ limiter }) =>
      Promise.all(
        Array.from({ length: 5_200 }, async (_, user) => (await limiter.limit("mail", `${user}`)).source),
      ),
    );
  expect(new Set(sources)).toEqual(new Set(["owner"]));
});

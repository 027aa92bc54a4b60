/** What a customer reads whose credits do not cover a request. */
import { expect, it } from "vitest";
import { CLIENT_IP, deployRule } from "./support/single-rule.ts";

it.each([
  [0, /^Not enough quota or credits for this request\. Credits left: 2\.$/],
  [20, /^Not enough quota or credits for this request\. Credits left: 2\. Try again in /],
])("under a limit of %i, a rejection names the balance", async (limit, detail) => {
  const { isolate } = await deployRule({
    match: { path: "/" },
    limit,
    window: "month",
    cost: { by: "header:x-cost", max: 5 },
  });
  await isolate.limiter.topUp("api", CLIENT_IP, 12, { carryOver: true });
  const send = () => isolate.fetch("/", { ip: CLIENT_IP, headers: { "x-cost": "5" } });
  for (let spent = 0; spent < limit + 10; spent += 5) expect((await send()).status).toBe(200);
  expect(await (await send()).json()).toMatchObject({ status: 429, detail: expect.stringMatching(detail) });
});

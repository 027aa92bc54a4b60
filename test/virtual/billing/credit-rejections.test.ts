/** What a customer reads whose credits do not cover a request. */
import { expect, it } from "vitest";
import { CLIENT_IP, deployRule } from "../support/single-rule.ts";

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
  for (let spent = 0; spent < limit + 10; spent += 5) {
    expect((await send()).status).toBe(200);
  }
  expect(await (await send()).json()).toMatchObject({ status: 429, detail: expect.stringMatching(detail) });
});

it("a pay-as-you-go customer in a banned network is blocked, rather than out of credits", async () => {
  const { site, isolate } = await deployRule({ match: false, limit: 0, window: "month" });
  const { limiter } = isolate;
  await limiter.topUp("api", "ann", 70, { carryOver: true });
  await limiter.block("api", "198.51.100.0/24", "1h", { network: true });
  await site.advance(1_000);
  const request = new Request("https://example.com/", { headers: { "CF-Connecting-IP": "198.51.100.7" } });
  for (const method of ["peek", "reserve", "limit"] as const) {
    expect((await limiter[method]("api", "ann", { request })).reason, method).toBe("blocked");
  }
});

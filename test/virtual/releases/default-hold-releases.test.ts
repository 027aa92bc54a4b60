/** A rule without `cost.hold`, while the Workers or the Durable Objects run version 0.12.0. */
import { expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, SECOND } from "../support/deployment.ts";

const cost = { by: "response-json:tokens", max: 8_000 } as const;

it.each([
  ["Workers", 10_000],
  ["Workers", 0],
  ["objects", 10_000],
  ["objects", 0],
])("a client spends its last unit if the %s are old, under a limit of %i", async (old, limit) => {
  const site = await deploy({
    start: "2027-01-05T03:10:00Z",
    rules: { tokens: { match: { path: "/" }, limit, window: "day", cost } },
    worker({ createLimiter, rules }) {
      const limiter = createLimiter({ rules });
      const respond = ({ headers }: Request) => Response.json({ tokens: Number(headers.get("x-tokens")) });
      return { limiter, fetch: limiter.protect(respond, { key: () => "ann" }).fetch };
    },
  });
  await (old === "Workers"
    ? site.redeployWorkers({ source: PREVIOUS })
    : site.redeployObjects({ source: PREVIOUS }));
  const { fetch, limiter } = site.startIsolate();
  if (limit === 0) {
    await limiter.topUp("tokens", "ann", 10_000, { carryOver: true });
  }

  const statuses: number[] = [];
  for (const tokens of [8_000, 1_999, 1, 1]) {
    const response = await fetch("/", { headers: { "x-tokens": `${tokens}` } });
    await response.text();
    statuses.push(response.status);
    await site.advance(SECOND);
  }
  expect(statuses).toEqual([200, 200, 200, 429]);
});

/** The model of slow handlers, with isolates or owners of version 0.12.0. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { PROGRAMS, usesMiddleware } from "../models/slow-handlers/programs.ts";
import { chooseScenario, run, SEEDS } from "../models/slow-handlers/run.ts";
import { deploy, SECOND } from "../support/deployment.ts";

describe.skipIf(PREVIOUS === undefined).each(SEEDS)("seed %i", (seed) => {
  for (const [index, [name, program]] of Object.entries(PROGRAMS).entries()) {
    if (!usesMiddleware(program)) {
      continue;
    }
    const scenario = chooseScenario(program, index, seed);
    const hasOldOwners = (seed + index) % 5 < 2;
    it(`${name}, with ${hasOldOwners ? "owners" : "isolates"} of 0.12.0`, async () => {
      const problems = hasOldOwners
        ? await run(program, { ...scenario, oldObjects: PREVIOUS })
        : await run(program, { ...scenario, oldIsolates: PREVIOUS });
      expect(problems, JSON.stringify(scenario)).toEqual([]);
    });
  }
});

it.skipIf(PREVIOUS === undefined)(
  "in an isolate of 0.12.0, a request keeps waiting when an earlier one is served",
  async () => {
    const site = await deploy({
      source: PREVIOUS,
      rules: { work: { match: { path: "/**" }, limit: 2, window: "1h", count: { status: [401] } } },
      worker: ({ createLimiter, rules, sleep }) =>
        createLimiter({ rules }).protect(async ({ url }: Request) => {
          await sleep(Number(new URL(url).searchParams.get("seconds")) * SECOND);
          return new Response();
        }),
    });
    await site.redeployObjects({ source: undefined });
    const [first, second] = [site.startIsolate(), site.startIsolate()];
    const running = [first.fetch("/?seconds=4"), second.fetch("/?seconds=60")];
    await site.advance(SECOND);
    const earlier = second.fetch("/?seconds=1");
    await site.advance(2.2 * SECOND);
    const later = second.fetch("/");
    expect([(await earlier).status, (await later).status]).toEqual([200, 200]);
    await Promise.all(running);
  },
);

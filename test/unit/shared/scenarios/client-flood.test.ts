/** A flood of new clients under one of 100 rules must not affect any other client. */
import { expect, it } from "vitest";
import { World } from "../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";

/** 100 rules, which is the maximum of two configurations. */
const RULES = [0, 50].flatMap((first) =>
  readRules(
    Array.from({ length: 50 }, (_, at) => ({
      name: `rule-${first + at}`,
      limit: 5 + first + at,
      window: "60s",
      threshold: 1,
      on_failure: "closed",
    })),
  ),
);
const LONDON = { code: "LHR", latitude: 51.47, longitude: -0.45, region: "weur" } as const;
const SECOND = 1_000;

/** Returns the decisions for one legitimate client under each rule. */
function getDecisions(flood: { readonly networks: number } | undefined): string[] {
  const world = new World({ rules: RULES, places: [LONDON], random: seededRandom(1) });
  const isolate = world.createIsolate(0);
  const start = world.scheduler.now;
  const decisions: string[] = [];
  for (let ms = 0; ms < 10 * SECOND; ms += 2) {
    world.runUntil(start + ms);
    if (flood !== undefined) {
      const network = `network ${(ms / 2) % flood.networks}`;
      isolate.request({ client: `key=${ms}`, network, rules: [0], cost: 1 }, () => {});
    }
    // From the fourth second on, each legitimate client sends a request every 0.8 s.
    const rule = ms / 8;
    if (ms < 4 * SECOND || !Number.isInteger(rule)) {
      continue;
    }
    const arrival = {
      client: `ip=${rule % 100}`,
      network: `home ${rule % 100}`,
      rules: [rule % 100],
      cost: 1,
    };
    isolate.request(arrival, ({ decision }) => {
      decisions.push(`${rule}: ${decision?.admitted} ${decision?.unavailable}`);
    });
  }
  world.runUntil(start + 60 * SECOND);
  return decisions.sort();
}

it.each([{ networks: 1 }, { networks: 5_000 }])(
  "500 new clients per second from $networks networks do not change the decisions for other clients",
  (flood) => {
    expect(getDecisions(flood)).toEqual(getDecisions(undefined));
  },
);

/**
 * Sends random requests, calls, reservations, repeats, disconnects and refunds through every way in, under one or two
 * random rules. Results, counters, credits and usage records must agree with a ledger. `SEED=7` replays one case.
 */
import { expect, it, onTestFailed } from "vitest";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { deploy, MINUTE } from "../support/deployment.ts";
import { ADMIN_TOKEN } from "../support/front-ends.ts";
import { createWorker, drawRule, KEY, Traffic } from "./ledger/traffic.ts";
import { listSeeds } from "./plain-object/draw.ts";

it.each(listSeeds(cases(80)))("a client is charged for what ran, once, with SEED=%i", async (seed) => {
  const random = seededRandom(seed);
  const drawn = ["first", "second"].slice(random() < 0.4 ? 1 : 0).map((name) => drawRule(random, name));
  const rules = Object.fromEntries(drawn.map(({ ledger, definition }) => [ledger.terms.name, definition]));
  const site = await deploy({ seed, worker: createWorker, rules, env: { ADMIN_TOKEN } });
  const traffic = new Traffic(site, random, drawn);
  onTestFailed(() => console.log([JSON.stringify(rules), ...traffic.history].join("\n")));
  for (let step = 0; step < 40; step += 1) {
    await traffic.step();
  }
  await traffic.finish();
  await site.advance(2 * MINUTE);
  for (const rule of drawn) {
    await traffic.peek(rule);
    const { terms, usage } = rule.ledger;
    expect(await site.startIsolate().limiter.usage(terms.name, KEY), terms.name).toMatchObject(usage);
  }
});

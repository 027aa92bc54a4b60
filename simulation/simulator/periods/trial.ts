/**
 * A seed's period world. One customer uses a long quota for several periods: calendar windows with and without anchors, durations up
 * to a year, and limits up to 10^13.
 *
 *    plan.ts       the rule, the customer's anchors, and the times of its requests
 *    calendar.ts   the periods according to an independent calendar library
 *    checker.ts    the invariants
 *
 * The world has its own random streams, so a seed's other worlds do not depend on it.
 */
import { getErrorMessage } from "../../../cli/terminal/run.ts";
import { parseAnchor } from "../../../shared/isolate/anchor.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { drawBelow, type Random, seededRandom, seedFor } from "../../tools/random.ts";
import { ObserverGroup } from "../checks/all.ts";
import type { Report, Violation } from "../checks/checker.ts";
import { FaultInjector } from "../fault-injector.ts";
import { hasBriefSubscriptions, pick } from "../plan.ts";
import { Transcript } from "../transcript.ts";
import type { TrialOptions, TrialResult } from "../trial-types.ts";
import { drawLeaseAfter, World } from "../world.ts";
import { PeriodChecker } from "./checker.ts";
import { type Burst, drawPeriodPlan, type PeriodPlan } from "./plan.ts";

/** In every seventh world, windows start with the first request. */
const FIRST_REQUEST_EVERY = 7;
const BURST_MS = 4_000;
/** Isolates connect to their hubs this long before a burst. */
const LEAD_MS = 1_000;
const DRAIN_MS = 20_000;

export function runPeriodTrial({
  seed,
  print,
  ...options
}: TrialOptions): TrialResult & { readonly plan: PeriodPlan } {
  const getStream = (name: string): Random => seededRandom(seedFor(seed, `periods ${name}`));
  const plan = drawPeriodPlan(getStream("plan"), options, seed % FIRST_REQUEST_EVERY === 0);
  const { rules, places, bursts } = plan;
  const start = (bursts[0] as Burst).at - 2 * LEAD_MS;
  const world = new World({
    isCrowded: seed % 4 < 2,
    rules,
    places,
    start,
    random: getStream("world"),
    wire: "bytes",
    leaseAfter: drawLeaseAfter(getStream("pace")),
    isBrief: hasBriefSubscriptions(seed, options),
  });
  const violations: Violation[] = [];
  const report: Report = (checker, text) => {
    violations.push({ checker, text, atMs: world.scheduler.now - start, limits: "periods" });
  };
  const transcript = print === undefined ? [] : [new Transcript(world, print)];
  world.observer = new ObserverGroup([...transcript, new PeriodChecker(world, plan, report)]);
  try {
    const injector = new FaultInjector(world, plan, getStream("faults"));
    for (let place = 0; place < places.length; place += 1) {
      for (let count = 0; count < plan.isolatesPerPlace; count += 1) {
        injector.createIsolate(place);
      }
    }
    const random = getStream("requests");
    for (const burst of bursts) {
      scheduleBurst(world, plan, injector, burst, random);
    }
    const end = (bursts.at(-1) as Burst).at + DRAIN_MS;
    while (world.scheduler.nextAt <= end && violations.length === 0) {
      world.step();
    }
  } catch (error) {
    report("assertion", getErrorMessage(error));
  }
  return { seed, plan, tally: world.tally, violation: violations[0] };
}

/** A burst asks for about two thirds of the limit. */
function scheduleBurst(
  world: World,
  plan: PeriodPlan,
  injector: FaultInjector,
  burst: Burst,
  random: Random,
): void {
  const { limit, calendar } = plan.rules[0] as Rule;
  const position = random();
  world.scheduler.at(burst.at - LEAD_MS, () => {
    // Isolates rarely last from one burst to the next.
    const evicted = world.isolates[Math.floor(2 * position * world.isolates.length)];
    if (evicted !== undefined) {
      world.evict(evicted);
      injector.createIsolate(evicted.place);
    }
    for (const isolate of world.isolates) {
      isolate.listen();
    }
  });
  for (let count = 0; count < plan.requests; count += 1) {
    const cost = random() < 0.2 ? 1 : 1 + drawBelow(random, Math.ceil(limit / 6));
    const anchored = calendar && parseAnchor(pick(random, burst.anchors), calendar);
    const target = random();
    world.scheduler.at(burst.at + random() * BURST_MS, () =>
      world.isolates[Math.floor(target * world.isolates.length)]?.request(
        { client: plan.clients[0] as string, cost, rules: [0], calendar: anchored },
        () => {},
      ),
    );
  }
}

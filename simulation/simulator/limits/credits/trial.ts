/**
 * A seed's credit world. One customer spends its quota and its credits at several isolates, while its limit changes and periods end.
 *
 *    plan.ts       the rule, the limits and the faults
 *    payments.ts   purchases, take-backs, dated refunds and reservations
 *    wallet.ts     an independent model of the balance
 *    checker.ts    the invariants
 *
 * The world has its own random streams, so a seed's other worlds do not depend on it.
 */
import { getErrorMessage } from "../../../../cli/terminal/run.ts";
import { drawBelow, type Random, seededRandom, seedFor } from "../../../tools/random.ts";
import { ObserverGroup } from "../../checks/all.ts";
import type { Report, Violation } from "../../checks/checker.ts";
import { FaultInjector } from "../../fault-injector.ts";
import { hasBriefSubscriptions, pick } from "../../plan.ts";
import { Transcript } from "../../transcript.ts";
import type { TrialOptions, TrialResult } from "../../trial-types.ts";
import { drawLeaseAfter, World } from "../../world.ts";
import { CreditChecker } from "./checker.ts";
import { Payments } from "./payments.ts";
import { drawCreditPlan, LEAD_MS, ROUND } from "./plan.ts";

export const CREDIT_CHECKERS = ["credits"] as const;

export function runCreditTrial({ seed, print, ...options }: TrialOptions): TrialResult {
  const getStream = (name: string): Random => seededRandom(seedFor(seed, `credits ${name}`));
  const plan = drawCreditPlan(getStream("plan"), options);
  const { rules, places, start } = plan;
  const leaseAfter = drawLeaseAfter(getStream("pace"));
  const world = new World({
    isCrowded: seed % 4 < 2,
    rules,
    places,
    start,
    random: getStream("world"),
    wire: "bytes",
    leaseAfter,
    isBrief: hasBriefSubscriptions(seed, options),
  });
  const { scheduler } = world;
  const violations: Violation[] = [];
  const report: Report = (checker, text) => {
    violations.push({ checker, text, atMs: scheduler.now - start, limits: "credits" });
  };
  const checker = new CreditChecker(world, plan, report);
  world.observer = new ObserverGroup([
    ...(print === undefined ? [] : [new Transcript(world, print, true)]),
    checker,
  ]);
  try {
    const injector = new FaultInjector(world, plan, getStream("faults"));
    for (let place = 0; place < places.length; place += 1) {
      for (let count = 0; count < plan.isolatesPerPlace; count += 1) {
        injector.createIsolate(place);
      }
    }
    const payments = new Payments(world, plan, checker, getStream("payments"));
    const random = getStream("requests");
    const client = plan.clients[0] as string;
    for (const [round, limit] of plan.limits.entries()) {
      const from = start + LEAD_MS + round * ROUND.lengthMs;
      scheduler.at(from - LEAD_MS, () => {
        for (const isolate of world.isolates) {
          isolate.listen();
        }
      });
      for (let count = 0; count < plan.requests; count += 1) {
        scheduler.at(from + random() * ROUND.burstMs, () =>
          pick(random, world.isolates).request(
            { client, cost: 1 + drawBelow(random, 3), rules: [0], limit },
            () => {},
          ),
        );
      }
      scheduler.at(from + ROUND.callAt, () => payments.call(from, limit));
      scheduler.at(from + ROUND.auditAt, () => payments.audit(limit));
    }
    while (scheduler.nextAt <= start + LEAD_MS + plan.lengthMs && violations.length === 0) {
      world.step();
    }
  } catch (error) {
    report("assertion", getErrorMessage(error));
  }
  return { seed, plan, tally: world.tally, violation: violations[0] };
}

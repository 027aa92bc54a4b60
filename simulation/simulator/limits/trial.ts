/**
 * A seed's limit world. Requests with different limits share one counter here, while the faults of the main world are injected.
 *
 *    plan.ts        one rule with plans or bans, and the edits of its later versions
 *    deploys.ts     deploys these versions, at once or gradually, and rolls some back
 *    customers.ts   the plans and numbers that the Worker's code returns
 *    operator.ts    refunds, manual commands and temporary changes
 *    billing.ts     top-ups, set counts and refunds with idempotency keys, only in a billing world
 *    history.ts     the exact record, in which `oracle.ts` looks up the limits that may apply to a request
 *    checks/        the invariants
 *
 * The world has its own random streams, so a seed's main world does not depend on it. A billing world is a limit world with
 * further features and other streams, so that recorded seeds keep their limit worlds.
 */
import { getErrorMessage } from "../../../cli/terminal/run.ts";
import { parseAnchor } from "../../../shared/isolate/anchor.ts";
import { drawBelow, type Random, seededRandom, seedFor } from "../../tools/random.ts";
import { ObserverGroup } from "../checks/all.ts";
import type { Report, Violation } from "../checks/checker.ts";
import { WriteAhead } from "../checks/owners.ts";
import { Progress } from "../checks/progress.ts";
import { FaultInjector } from "../fault-injector.ts";
import { HARMLESS } from "../faults.ts";
import type { Observer } from "../observer.ts";
import { getLiftKind, hasBriefSubscriptions, type PlanSettings, pick } from "../plan.ts";
import { Transcript } from "../transcript.ts";
import type { TrialOptions, TrialResult } from "../trial-types.ts";
import { drawLeaseAfter, World } from "../world.ts";
import { Billing } from "./billing.ts";
import { Adjustments } from "./checks/adjustments.ts";
import { Announcements } from "./checks/announcements.ts";
import { Bans } from "./checks/bans.ts";
import { Escalation } from "./checks/escalation.ts";
import { Fallback } from "./checks/fallback.ts";
import { NoFalseRejections } from "./checks/no-false-rejections.ts";
import { OwnLimit } from "./checks/own-limit.ts";
import { Customers } from "./customers.ts";
import { scheduleDeploys } from "./deploys.ts";
import { History } from "./history.ts";
import { Operator } from "./operator.ts";
import { drawLimitPlan, type LimitPlan } from "./plan.ts";

/** The first requests arrive once all isolates are connected to their hubs. */
const LEAD_MS = 1_000;
/** After the faults end, every request must be decided within this time, even if a call is lost. */
const DRAIN_MS = 12_000;
/** Other clients' requests keep the connections to the hubs open. */
const HEARTBEAT_MS = 5_000;

/** The checkers that only limit worlds have. */
export const LIMIT_CHECKERS = [
  "own-limit",
  "limit-no-false-rejections",
  "fallback",
  "bans",
  "escalation",
  "announcements",
  "adjustments",
] as const;

export function runLimitTrial({ seed, print, observer, ...options }: TrialOptions): TrialResult {
  const isBilling = options.limits === "billing";
  const getStream = (name: string): Random =>
    seededRandom(seedFor(seed, `${isBilling ? "billing" : "limits"} ${name}`));
  const plan = (options.plan as (LimitPlan & PlanSettings) | undefined) ?? {
    ...drawLimitPlan(getStream("plan"), options),
    leaseAfter: drawLeaseAfter(getStream("pace")),
    lift: getLiftKind(seed),
  };
  const world = new World({
    isCrowded: seed % 4 < 2,
    rules: plan.rules,
    places: plan.places,
    random: getStream("world"),
    wire: "bytes",
    leaseAfter: plan.leaseAfter,
    isBrief: hasBriefSubscriptions(seed, options),
  });
  const start = world.scheduler.now;
  const violations: Violation[] = [];
  const report: Report = (checker, text) => {
    violations.push({
      checker,
      text,
      atMs: world.scheduler.now - start,
      limits: isBilling ? "billing" : "only",
    });
  };
  const { calendar } = plan.versions[0].rules[0];
  if (calendar !== undefined && plan.anchorMs !== undefined) {
    world.anchored = parseAnchor(start + LEAD_MS + plan.anchorMs, calendar);
    world.tally.features.anchor += 1;
  }
  const history = new History(
    world,
    plan,
    [...plan.faults].every((fault) => HARMLESS.includes(fault)),
  );
  const others = [print && new Transcript(world, print, true), observer].filter((one) => one !== undefined);
  world.observer = new ObserverGroup([...others, history, ...createCheckers(history, report)]);

  const runUntil = (time: number): boolean => {
    while (world.scheduler.nextAt <= time && violations.length === 0) {
      world.step();
    }
    if (violations.length === 0) {
      world.scheduler.runUntil(time);
    }
    return violations.length === 0;
  };
  try {
    const from = start + LEAD_MS;
    const end = from + plan.lengthMs;
    const injector = new FaultInjector(world, plan, getStream("faults"));
    scheduleDeploys(world, plan, injector, from, getStream("deploys"));
    for (let place = 0; place < plan.places.length; place += 1) {
      for (let count = 0; count < plan.isolatesPerPlace; count += 1) {
        injector.createIsolate(place);
      }
    }
    const customers = new Customers(world, plan, from, getStream("customers"));
    scheduleRequests(world, plan, customers, from, getStream("requests"));
    const operator = new Operator(world, history, customers, getStream("operator"));
    operator.schedule(plan, from, plan.lift);
    if (isBilling) {
      new Billing(world, operator, customers, getStream("payments")).schedule(plan, from);
    }
    if (plan.unit > 1) {
      world.tally.features.large += 1;
    }
    for (let at = from; at < end + DRAIN_MS; at += HEARTBEAT_MS) {
      world.scheduler.at(at, () => {
        for (const isolate of world.isolates) {
          isolate.listen();
        }
      });
    }
    if (runUntil(end)) {
      injector.clearFaults();
    }
    if (runUntil(end + DRAIN_MS)) {
      for (const { client, isolate } of history.getUndecided()) {
        report("decided-in-time", `${client} still waits at ${isolate.name}`);
      }
    }
  } catch (error) {
    report("assertion", getErrorMessage(error));
  }
  return { seed, plan, tally: world.tally, violation: violations[0] };
}

function createCheckers(history: History, report: Report): readonly Observer[] {
  const bans = new Bans(history, report);
  return [
    new OwnLimit(history, report),
    new Fallback(history, report),
    bans,
    new Announcements(history, report),
    new Adjustments(history, report),
    new WriteAhead(history.network, report),
    new Progress(history.network, report),
    ...(history.nothingFails
      ? [new NoFalseRejections(history, report), new Escalation(history, report, bans)]
      : []),
  ];
}

/** Requests arrive alone and in bursts, at any isolate. */
function scheduleRequests(
  world: World,
  plan: LimitPlan,
  customers: Customers,
  from: number,
  random: Random,
): void {
  for (let left = plan.requests; left > 0;) {
    const burst = random() < 0.2 ? Math.min(left, 1 + drawBelow(random, 12)) : 1;
    const at = from + random() * plan.lengthMs;
    const client = pick(random, plan.clients);
    for (let count = 0; count < burst; count += 1) {
      const cost = plan.unit * (random() < 0.85 ? 1 : 1 + drawBelow(random, 3));
      const position = random();
      world.scheduler.at(at + random() * 30, () => {
        const isolate = world.isolates[Math.floor(position * world.isolates.length)];
        if (isolate === undefined) {
          return;
        }
        const { index, limit } = customers.choose(isolate, client);
        isolate.request({ client, cost, rules: [index], limit }, () => {});
      });
    }
    left -= burst;
  }
}

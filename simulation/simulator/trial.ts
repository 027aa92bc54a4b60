/**
 * Runs the trial of one seed. Clients send requests to a small world while faults are injected. Then the faults end,
 * and the world recovers. Checkers verify their invariants at every step.
 */

import { getErrorMessage } from "../../cli/terminal/run.ts";
import { drawBelow, type Random, seededRandom, seedFor, shuffled } from "../tools/random.ts";
import { readRules } from "../tools/read-rules.ts";
import { Checks, ObserverGroup } from "./checks/all.ts";
import { command } from "./commands.ts";
import { FaultInjector } from "./fault-injector.ts";
import { HARMLESS } from "./faults.ts";
import { findHotKeyViolation } from "./hot-key.ts";
import { runCreditTrial } from "./limits/credits/trial.ts";
import { runLimitTrial } from "./limits/trial.ts";
import { findListViolation } from "./lists.ts";
import { runPeriodTrial } from "./periods/trial.ts";
import {
  drawPlan,
  getLiftKind,
  hasBriefSubscriptions,
  type MainPlan,
  type Plan,
  type PlanSettings,
  withLateClaims,
  withRefusals,
  withSmallHubs,
} from "./plan.ts";
import type { Request } from "./request.ts";
import { getIdleMs, getRetentionMs } from "./retention.ts";
import { changeRules } from "./rule-changes.ts";
import { findSettlementViolation } from "./settlement.ts";
import { Transcript } from "./transcript.ts";
import type { TrialOptions, TrialResult } from "./trial-types.ts";
import { drawLeaseAfter, World } from "./world.ts";

/** The first requests arrive once all isolates are connected to their hubs. */
const LEAD_MS = 1_000;
/** The time that the world gets to settle after the faults end. */
const SETTLE_MS = 6_000;
/** Isolates report their last granted requests within this time. */
const REPORTED_MS = 3_500;
/** The time from the end of the faults until the probe requests. */
const RECOVERY_MS = 2_000;
/** Returning clients are decided within this time. */
const RETURN_MS = 5_000;
/** Other clients' requests keep the connections to the hubs open, ms. */
const HEARTBEAT_MS = 5_000;

/** Every fifth seed also runs `settlement.ts`, which takes as long as its main world. */
const SETTLING_EVERY = 5;

/** Every sixth seed also runs its billing world. */
const BILLING_EVERY = 6;
/** Every seventh seed also runs its credit world. */
const CREDITS_EVERY = 7;
/** Every tenth seed also runs its period world. */
const PERIODS_EVERY = 10;
/** Every fourth seed also runs its list world. */
const LISTS_EVERY = 4;
/** Every twentieth seed also runs its hot-key world. None of them has a list world. */
const HOT_KEY_EVERY = 20;

/** In the main world of every third seed, six requests start an isolate. */
const FIRST_REQUESTS_EVERY = 3;
const FIRST_REQUESTS = 6;

/** The share of main worlds in which requests may cost nearly the whole limit. */
const COSTLY_SHARE = 1 / 8;
/** Such a world has few requests. Otherwise cheap ones would spend what an expensive one waits for. */
const COSTLY_REQUESTS = 25;

/** The share of trials in which rules are changed. */
const CHANGING = { none: 0, drawn: 1 / 4, all: 1 } as const;

/** Draws the plan of a seed's main world. */
export function drawMainPlan(options: TrialOptions): MainPlan {
  const { seed } = options;
  const getStream = (name: string): Random => seededRandom(seedFor(seed, name));
  const later = {
    commands: getStream("commands"),
    ahead: getStream("ahead"),
    exact: getStream("exact"),
    auto: getStream("auto"),
    calendar: getStream("calendar"),
    leases: getStream("loans"),
  };
  const drawn = drawPlan(getStream("plan"), later, options);
  const plan =
    options.claims === undefined
      ? drawn
      : withRefusals(
          withSmallHubs(withLateClaims(drawn, getStream("claims")), getStream("hubs")),
          getStream("refusals"),
          options,
        );
  return {
    ...plan,
    rules: readRules(plan.definitions),
    leaseAfter: drawLeaseAfter(getStream("pace")),
    lift: getLiftKind(seed),
    hasChanges: getStream("changes")() < CHANGING[options.changes ?? "none"],
    ...(getStream("costs")() < COSTLY_SHARE && { isCostly: true, requests: COSTLY_REQUESTS }),
    ...(options.claims !== undefined &&
      seed % FIRST_REQUESTS_EVERY === 0 && { firstRequests: FIRST_REQUESTS }),
  };
}

/** Returns a random stream without its first number, which `drawMainPlan` has used. */
function resumeStream(seed: number, name: string): Random {
  const random = seededRandom(seedFor(seed, name));
  random();
  return random;
}

/** Runs the worlds of one seed, up to the first violation. */
export function runTrial(options: TrialOptions): TrialResult {
  if (options.limits === "credits") {
    return runCreditTrial(options);
  }
  if (options.limits === "periods") {
    return runPeriodTrial(options);
  }
  if (options.limits === "only" || options.limits === "billing") {
    return runLimitTrial(options);
  }
  const main = runMainTrial(options);
  if (options.limits !== "drawn" || main.violation !== undefined) {
    return main;
  }
  for (const [limits, every] of [
    ["only", 1],
    ["billing", BILLING_EVERY],
    ["credits", CREDITS_EVERY],
    ["periods", PERIODS_EVERY],
  ] as const) {
    if (options.seed % every !== 0) {
      continue;
    }
    const other = runTrial({ ...options, limits });
    main.tally.add(other.tally);
    if (other.violation !== undefined) {
      return { ...other, tally: main.tally };
    }
  }
  if (options.seed % HOT_KEY_EVERY === 1 && options.faults.includes("overload")) {
    return { ...main, violation: findHotKeyViolation(options.seed) };
  }
  return options.seed % LISTS_EVERY === 0 ? { ...main, violation: findListViolation(options.seed) } : main;
}

function runMainTrial(options: TrialOptions): TrialResult {
  const { seed, print, observer } = options;
  const plan = (options.plan as MainPlan | undefined) ?? drawMainPlan(options);
  const commands = resumeStream(seed, "commands");
  const overrides = seededRandom(seedFor(seed, "overrides"));
  const random = seededRandom(seedFor(seed, "world"));
  const nothingFails = [...plan.faults].every((fault) => HARMLESS.includes(fault));
  const { rules, places, start: begin } = plan;
  const world = new World({
    rules,
    places,
    random,
    wire: "bytes",
    leaseAfter: plan.leaseAfter,
    hubLimits: plan.hubLimits,
    smallHubRegion: plan.smallHubRegion,
    isBrief: hasBriefSubscriptions(seed, options),
    ...(begin !== undefined && { start: begin }),
  });
  const checks = new Checks(world, nothingFails, plan.definitions);
  const others = [print && new Transcript(world, print), observer].filter((one) => one !== undefined);
  world.observer = others.length === 0 ? checks : new ObserverGroup([...others, checks]);
  const start = world.scheduler.now;
  try {
    runPhases(seed, plan, world, checks, (from) => {
      if (plan.faults.has("command")) {
        command(world, plan, from, commands, overrides, plan.lift);
      }
      if (plan.hasChanges) {
        changeRules(world, plan, from, resumeStream(seed, "changes"));
      }
    });
  } catch (error) {
    // The core's assertions are invariants too.
    checks.violations.push({
      checker: "assertion",
      text: getErrorMessage(error),
      atMs: world.scheduler.now - start,
    });
  }
  const settling = seed % SETTLING_EVERY === 0 ? findSettlementViolation(seed) : undefined;
  return { seed, plan, tally: world.tally, violation: checks.violations[0] ?? settling };
}

/**
 * Runs all phases of a main world, up to the first violation.
 * @param scheduleOperator schedules the manual commands and the rule changes
 */
function runPhases(
  seed: number,
  plan: Plan & PlanSettings,
  world: World,
  checks: Checks,
  scheduleOperator: (from: number) => void,
): void {
  const injector = new FaultInjector(world, plan, seededRandom(seedFor(seed, "faults")));
  for (let place = 0; place < plan.places.length; place += 1) {
    for (let isolate = 0; isolate < plan.isolatesPerPlace; isolate += 1) {
      injector.createIsolate(place);
    }
  }
  /** Runs until `time`. Returns false after a violation. */
  const runUntil = (time: number): boolean => {
    while (world.scheduler.nextAt <= time && checks.violations.length === 0) {
      world.step();
    }
    if (checks.violations.length > 0) {
      return false;
    }
    world.scheduler.runUntil(time);
    return true;
  };
  const random = seededRandom(seedFor(seed, "clients"));
  const end = world.scheduler.now + LEAD_MS + plan.lengthMs;
  const rest = end + SETTLE_MS;
  const idleAt = rest + getIdleMs(plan.rules);
  heartbeat(world, rest);
  scheduleRequests(world, plan, random);
  scheduleFirstRequests(world, plan, injector, seededRandom(seedFor(seed, "first requests")));
  scheduleOperator(world.scheduler.now + LEAD_MS);
  if (!runUntil(end)) {
    return;
  }
  injector.clearFaults();
  if (!runUntil(end + RECOVERY_MS)) {
    return;
  }
  probe(world, plan, random);
  if (!runUntil(rest + REPORTED_MS)) {
    return;
  }
  checks.afterRecovery();
  if (!runUntil(idleAt)) {
    return;
  }
  // An isolate may send its last report when its hub connection ends, long after the last request.
  if (!runUntil(Math.max(idleAt, world.lastLeaseRequestAt + getRetentionMs(plan.rules)))) {
    return;
  }
  checks.afterIdle();
  const returning = sendReturningClients(world, plan, random);
  if (runUntil(world.scheduler.now + RETURN_MS)) {
    checks.afterReturn(returning);
  }
}

/** Requests arrive alone and in bursts, at any isolate. */
function scheduleRequests(world: World, plan: Plan & PlanSettings, random: Random): void {
  const from = world.scheduler.now + LEAD_MS;
  let left = plan.requests;
  while (left > 0) {
    const burst = random() < 0.2 ? Math.min(left, 1 + drawBelow(random, 12)) : 1;
    const at = from + random() * plan.lengthMs;
    const client = plan.clients[drawBelow(random, plan.clients.length)] ?? "";
    for (let one = 0; one < burst; one += 1) {
      const cost = drawCost(plan, random);
      const rules = plan.rules.map((_, index) => index).filter(() => random() < 0.8);
      const isolate = random();
      world.scheduler.at(at + random() * 30, () => {
        const target = world.isolates[Math.floor(isolate * world.isolates.length)];
        target?.request({ client, cost, rules: rules.length > 0 ? rules : [0] }, (request) =>
          countFailureModes(world, request),
        );
      });
    }
    left -= burst;
  }
}

function drawCost({ rules, isCostly }: Plan & PlanSettings, random: Random): number {
  if (isCostly === true && random() < 1 / 2) {
    const limit = Math.min(...rules.map((rule) => rule.limit));
    return Math.max(1, limit - drawBelow(random, 3));
  }
  return random() < 0.85 ? 1 : 1 + drawBelow(random, 3);
}

/** Each of these requests starts an isolate, which asks its hub and the owners at once. */
function scheduleFirstRequests(
  world: World,
  plan: Plan & PlanSettings,
  injector: FaultInjector,
  random: Random,
): void {
  const rules = plan.rules.map((_, index) => index);
  for (let count = 0; count < (plan.firstRequests ?? 0); count += 1) {
    world.scheduler.after(LEAD_MS + random() * plan.lengthMs, () => {
      const client = plan.clients[drawBelow(random, plan.clients.length)] ?? "";
      const isolate = injector.createIsolate(drawBelow(random, plan.places.length));
      isolate.request({ client, cost: 1 + drawBelow(random, 3), rules }, () => {});
    });
  }
}

/**
 * Sends one more request of each client to each isolate after the faults have ended, so that all pending usage is
 * reported.
 */
function probe(world: World, plan: Plan, random: Random): void {
  for (const isolate of world.isolates) {
    for (const client of plan.clients) {
      plan.rules.forEach((_, rule) => {
        world.scheduler.after(random() * 1_000, () => {
          if (isolate.alive) {
            isolate.request({ client, cost: 1, rules: [rule] }, () => {});
          }
        });
      });
    }
  }
}

/** Each client returns with one request per isolate, at as many isolates as its limits allow. */
function sendReturningClients(world: World, plan: Plan, random: Random): readonly Request[] {
  // A disconnected isolate keeps its lease, because it receives no revocation.
  const keeps = plan.faults.has("idle") || plan.faults.has("broken");
  const max = keeps ? 1 : Math.min(...plan.rules.map(({ limit }) => limit));
  const limiting = world.isolates.filter(({ unlimited }) => !unlimited);
  const rules = plan.rules.map((_, index) => index);
  return plan.clients.flatMap((client) =>
    shuffled(limiting, random)
      .slice(0, max)
      .map((isolate) => isolate.request({ client, cost: 1, rules }, () => {})),
  );
}

function heartbeat(world: World, until: number): void {
  if (world.scheduler.now > until) {
    return;
  }
  for (const isolate of world.isolates) {
    isolate.listen();
  }
  world.scheduler.after(HEARTBEAT_MS, () => heartbeat(world, until));
}

/** Counts the failure modes that this decision went through. */
function countFailureModes(world: World, { decision, isolate }: Request): void {
  if (decision === undefined) {
    return;
  }
  if (decision.how === "degraded") {
    world.tally.rows[decision.rule.onFailure] += 1;
  }
  const ahead = Math.abs(isolate.clock.aheadMs);
  if (ahead >= 1 && ahead <= 1_000) {
    world.tally.rows.skew += 1;
  }
}

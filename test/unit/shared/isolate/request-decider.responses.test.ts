/** Rules that depend on the response: a request reserves its cost, and the response determines the charge. */

import { describe, expect, it } from "vitest";
import { buildAuditEvent } from "../../../../plugins/accuracy/logic/audit-event.ts";
import type { Decision } from "../../../../shared/isolate/decision.ts";
import { type Meter, RequestDecider } from "../../../../shared/isolate/request-decider.ts";
import { RESPONSE_TIME_MAX } from "../../../../shared/rules/costs/response-cost.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { RuleSet } from "../../../../shared/rules/rule-set.ts";
import { after, between, durationMs, type EpochMs } from "../../../../shared/time.ts";
import { createRules, isAdmitted, ManualWorld, type Request } from "../../support/manual-world.ts";

/** The one-way latency, in ms. */
const LATENCY_MS = 10;
const WINDOW = durationMs(60_000);
const LIMIT = 5;

const createWorld = (rule: Partial<Rule> = {}, nodes = 1): ManualWorld =>
  new ManualWorld({
    nodes,
    rules: createRules({
      limit: LIMIT,
      window: WINDOW,
      threshold: 1,
      algorithm: "sliding-window",
      count: { status: [401] },
      ...rule,
    }),
  });

interface Handler {
  /** How long the handler takes, in ms. */
  readonly takes?: number;
  readonly fails?: (request: Request) => boolean | number;
}

/**
 * Advances the time, delivers messages, and responds to allowed requests. Returns the requests that reached
 * the handler.
 */
function serve(
  world: ManualWorld,
  requests: readonly Request[],
  ms: number,
  { takes = 50, fails = () => false }: Handler = {},
): readonly Request[] {
  const seen = new Map<Request, EpochMs>();
  const finished = new Set<Request>();
  for (let passed = 0; passed < ms; passed += LATENCY_MS) {
    world.deliverInFlight();
    for (const request of requests) {
      if (isAdmitted(request) === true && !seen.has(request)) {
        seen.set(request, after(world.now, durationMs(takes)));
      }
      if (finished.has(request) || (seen.get(request) ?? Number.POSITIVE_INFINITY) > world.now) {
        continue;
      }
      finished.add(request);
      world.respond(request, fails(request));
    }
    world.tick(LATENCY_MS);
  }
  return [...seen.keys()];
}

const sendMany = (world: ManualWorld, count: number): readonly Request[] =>
  Array.from({ length: count }, (_, index) => world.request(index % world.nodes.length));

describe("successful logins", () => {
  it("cost nothing, and contact no owner below the threshold", () => {
    const world = createWorld({ threshold: 4 });
    for (let times = 0; times < 1_000; times += 1) {
      const request = world.request(0);
      expect(isAdmitted(request)).toBe(true);
      world.respond(request, false);
    }
    expect(world.owners.size).toBe(0);
  });

  it.each([
    ["at one isolate", 1],
    ["at four", 4],
  ])("are all allowed if more than the limit arrive concurrently %s", (_, nodes) => {
    for (const threshold of [1, 4]) {
      const world = createWorld({ threshold }, nodes);
      const requests = sendMany(world, 20);
      expect(serve(world, requests, 3_000)).toHaveLength(20);
    }
  });

  it("report the full quota as remaining", () => {
    const world = createWorld();
    const requests = sendMany(world, 3);
    serve(world, requests, 500);
    for (const { decision } of requests) {
      expect(decision?.quotas).toMatchObject([{ remaining: LIMIT }]);
    }
  });

  it("do not reset the counter of earlier failures", () => {
    const world = createWorld();
    for (let times = 0; times < LIMIT; times += 1) {
      expect(serve(world, sendMany(world, 3), 1_000)).toHaveLength(3);
      expect(serve(world, sendMany(world, 1), 200, { fails: () => true })).toHaveLength(1);
    }
    expect(serve(world, sendMany(world, 3), 1_000)).toEqual([]);
  });
});

it.each([1, 2])(
  "a response that takes longer than the window is charged by its status when it arrives (threshold %i)",
  (threshold) => {
    const world = createWorld({ threshold, limit: 2, window: durationMs(1_000) });
    for (const status of ["right", "wrong"]) {
      const slow = serve(world, sendMany(world, 2), 1_600, { takes: 1_500, fails: () => status === "wrong" });
      expect(slow).toHaveLength(2);
      expect(serve(world, sendMany(world, 1), 100)).toHaveLength(status === "right" ? 1 : 0);
    }
  },
);

describe("failed logins", () => {
  it("are limited by a token bucket's refill rate, however long responses take", () => {
    const world = createWorld({ algorithm: "token-bucket", burst: 20 });
    expect(serve(world, sendMany(world, 21), 61_000, { takes: 90_000 })).toHaveLength(20);
    expect(serve(world, sendMany(world, 20), 1_000, { takes: 90_000 }).length).toBeLessThanOrEqual(LIMIT + 1);
  });

  it("reach the handler only up to the limit if they arrive concurrently at four isolates", () => {
    const world = createWorld({}, 4);
    const requests = sendMany(world, 50);
    expect(serve(world, requests, 3_000, { fails: () => true })).toHaveLength(LIMIT);
    expect(requests.filter((request) => isAdmitted(request) === false)).toHaveLength(50 - LIMIT);
    expect(world.count()).toBe(LIMIT);
    const last = requests.at(-1)?.decision;
    expect(between(world.now, last?.retryAt ?? world.now)).toBeGreaterThan(WINDOW / 2);
  });

  it("count for one window from their response", () => {
    const world = createWorld();
    serve(world, sendMany(world, LIMIT), 1_000, { fails: () => true });
    world.pass(WINDOW - 2_000);
    expect(serve(world, sendMany(world, 1), 1_000)).toHaveLength(0);
    world.pass(2_000);
    expect(serve(world, sendMany(world, 1), 1_000)).toHaveLength(1);
  });
});

it.each([{ mode: "shadow" }, { action: { kind: "tag", header: "x" } }] as const)(
  "a rule that never rejects does not make requests wait for other responses: %j",
  (fields) => {
    const world = createWorld(fields, 2);
    const requests = sendMany(world, 4 * LIMIT);
    serve(world, [], 200);
    expect(requests.filter((request) => isAdmitted(request) !== true)).toEqual([]);
  },
);

describe("a request that never gets a response", () => {
  it("is charged after RESPONSE_TIME_MAX", () => {
    const world = createWorld({ window: durationMs(600_000) });
    const [slow] = sendMany(world, 1);
    world.pass(RESPONSE_TIME_MAX);
    expect(isAdmitted(slow as Request)).toBe(true);
    serve(world, sendMany(world, 1), 200);
    world.respond(slow as Request, false);
    expect(serve(world, sendMany(world, LIMIT), 1_000, { fails: () => true })).toHaveLength(LIMIT - 1);
  });

  it("delays other requests for only a few seconds, after which they are rejected with a short retry time", () => {
    const world = createWorld({}, 2);
    const requests = sendMany(world, 10);
    serve(world, [], 8_000);
    const others = requests.filter((request) => isAdmitted(request) !== true);
    expect(others).toHaveLength(10 - LIMIT);
    for (const { decision, decidedAt } of others) {
      expect(decision?.admitted).toBe(false);
      expect(between(decidedAt, decision?.retryAt ?? decidedAt)).toBeLessThanOrEqual(1_000);
    }
  });

  it("is charged if its isolate is evicted", () => {
    const world = createWorld({ window: durationMs(10 * WINDOW) }, 2);
    serve(world, [], 0);
    const lost = Array.from({ length: LIMIT }, () => world.request(0));
    serve(world, [], 100);
    expect(lost.every((request) => isAdmitted(request))).toBe(true);
    world.nodes[0]?.known.clear();
    world.tick(RESPONSE_TIME_MAX);
    const other = world.request(1);
    for (let passed = 0; passed < 3_000; passed += LATENCY_MS) {
      world.deliverInFlight(({ node }) => node.index === 1);
      world.tick(LATENCY_MS);
    }
    expect(other.decision?.admitted).toBe(false);
    expect(between(world.now, other.decision?.retryAt ?? world.now)).toBeGreaterThan(WINDOW / 2);
  });
});

describe("requests whose responses state their cost", () => {
  const createTokenWorld = (nodes = 1): ManualWorld =>
    createWorld({ limit: 1_000, cost: 50, costAfter: { header: "x-tokens", max: 4_000 } }, nodes);

  it("are charged that cost, whether it is above or below the reservation", () => {
    const world = createTokenWorld(2);
    let spent = 0;
    for (const cost of [20, 300, 50, 0, 130]) {
      expect(serve(world, sendMany(world, 1), 200, { fails: () => cost })).toHaveLength(1);
      spent += cost;
      world.pass(100);
      expect(world.count()).toBe(spent);
    }
  });

  it.each([1_000, 2_300, 4_000])(
    "block the next request until a cost of %i under a limit of 1000 is paid off",
    (cost) => {
      const world = createTokenWorld(2);
      expect(serve(world, sendMany(world, 1), 200, { fails: () => cost })).toHaveLength(1);
      const since = world.now;
      const [next] = sendMany(world, 1);
      serve(world, [next as Request], 200);
      expect(next?.decision?.admitted).toBe(false);
      const paidAt = between(since, next?.decision?.retryAt ?? since);
      // The last window counts as paid off as soon as one more request fits.
      expect(paidAt).toBeGreaterThan((Math.ceil(cost / 1_000) - 1) * WINDOW - 1_000);
      expect(paidAt).toBeLessThanOrEqual(Math.ceil(cost / 1_000) * WINDOW);
      world.pass(paidAt - 1_000);
      expect(serve(world, sendMany(world, 2), 500, { fails: () => 0 })).toEqual([]);
      world.pass(1_000);
      expect(serve(world, sendMany(world, 2), 500, { fails: () => 0 })).toHaveLength(2);
    },
  );

  it("are charged the rest of their cost once if they outlast their reservation", () => {
    const world = createTokenWorld(2);
    const [slow] = sendMany(world, 1);
    serve(world, [], 200);
    world.pass(WINDOW);
    const { decision } = slow as Request;
    for (const _ of ["first report", "duplicate report"]) {
      (slow as Request).decision = decision;
      world.respond(slow as Request, 700);
    }
    world.pass(200);
    expect(world.count()).toBe(700);
  });

  it("are allowed at four isolates only while their reservations fit, and are all charged in full", () => {
    const world = createTokenWorld(4);
    const seen = serve(world, sendMany(world, 50), 3_000, { takes: 500, fails: () => 400 });
    expect(seen).toHaveLength(1_000 / 50);
    world.pass(1_000);
    expect(world.count()).toBe(400 * seen.length);
  });
});

it.each([
  ["by their responses", { count: { status: [401] } }, 0],
  ["by their number", {}, 6],
])(
  "produces audit events only if the response does not matter: a rule that charges requests %s",
  (_, fields, samples) => {
    const world = new ManualWorld({ rules: createRules({ limit: 5, threshold: 5, grace: 1, ...fields }) });
    const requests = new RequestDecider(world.node(0).clients, {
      enforce: true,
      getAuditEvent: buildAuditEvent,
    });
    const set = RuleSet.empty(world.rules).withRule(0);
    const charged = { getKey: () => "ip=c", getCost: () => 1 };
    for (let times = 0; times < 6; times += 1) {
      const outcome = requests.decide(set, times < 5 ? charged : { ...charged, getCost: () => 6 }, world.now);
      if (outcome.kind === "decided" && outcome.reservedCharges) {
        requests.onResponse(outcome, (_rule, held) => held, world.now);
      }
    }
    // A cost above the limit produces no sample.
    expect(requests.auditEvents).toHaveLength(Math.max(0, samples - 1));
  },
);

it.each<[string, Partial<Rule>, number, number]>([
  ["within its limit", {}, 5, 300],
  ["in shadow mode, beyond its limit", { mode: "shadow", algorithm: "sliding-window" }, 6, 300],
  ["with a concurrency limit", { atOnce: true }, 1, 1],
])("the usage meter receives the charged cost under a rule %s", (_, fields, cost, expected) => {
  const ruleFields =
    fields.atOnce === true ? fields : { ...fields, costAfter: { header: "x-tokens", max: 1_000 } };
  const world = new ManualWorld({
    rules: createRules({ limit: 5, threshold: 5, grace: 1, usage: true, ...ruleFields }),
  });
  const used: number[] = [];
  const meter: Meter = {
    count: (_charged, part) => used.push(part.cost),
    getUser: () => ({}),
    add: (_ruleIndex, _user, cost) => used.push(cost),
  };
  const requests = new RequestDecider(world.node(0).clients, { enforce: true, meter });
  const charged = { getKey: () => "ip=c", getCost: () => cost };
  const outcome = requests.decide(RuleSet.empty(world.rules).withRule(0), charged, world.now) as Decision;
  expect(outcome.admitted).toBe(true);
  requests.onResponse(outcome, ({ atOnce }) => (atOnce === true ? 0 : 300), world.now);
  expect(used).toEqual([expected]);
});

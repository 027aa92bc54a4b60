import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { LogEntry } from "../../../../../../cli/traffic/logs/entry.ts";
import {
  toRequestAttributes,
  toResponseAttributes,
} from "../../../../../../cli/traffic/replay/attributes.ts";
import { ReplaySimulation } from "../../../../../../cli/traffic/replay/simulation/simulation.ts";
import { KeyHasher } from "../../../../../../shared/keys/key.ts";
import { ClientAddress } from "../../../../../../shared/request/address.ts";
import type { Rule } from "../../../../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../../../../shared/rules/window-alignment.ts";
import { epochMs } from "../../../../../../shared/time.ts";
import { ExactCounter } from "../../../../../../simulation/replay/exact-counter.ts";
import { readRules } from "../../../../../../simulation/tools/read-rules.ts";
import { cases } from "../../../../../length.ts";

const START = 1_768_203_600_000;
const SECRET = new Uint32Array(8).fill(7);

interface TestRequest {
  readonly at: number;
  readonly client: string;
  readonly target: string;
  readonly isolate?: number;
  readonly status?: number;
}

const toLogEntry = ({ at, client, target, status = 200 }: TestRequest): LogEntry => ({
  at: epochMs(START + at),
  wholeSecond: false,
  client,
  request: { method: "GET", target },
  status,
});

interface DecidedRequest extends TestRequest {
  /** The rule that rejected the request. */
  readonly deniedBy: string | undefined;
}

/**
 * Replays the requests, and returns the decisions in the order in which they were made. A request may wait if quota is
 * about to become free.
 */
function decide(
  rules: readonly Rule[],
  requests: readonly TestRequest[],
  isolates = 1,
): readonly DecidedRequest[] {
  const simulation = new ReplaySimulation({
    rules,
    secret: SECRET,
    isolates,
    clients: 100,
    start: epochMs(START),
  });
  const decided: DecidedRequest[] = [];
  for (const sent of requests) {
    const entry = toLogEntry(sent);
    simulation.request(
      toRequestAttributes(entry),
      toResponseAttributes(entry),
      sent.isolate ?? 0,
      entry.at,
      ({ admitted, rule }) =>
        decided.push({ ...sent, at: simulation.now - START, deniedBy: admitted ? undefined : rule.name }),
    );
  }
  simulation.end();
  return decided;
}

/** Returns whether the exact counter allows each request. It shares no code with the limiter. */
function decideExactly(rules: readonly Rule[], requests: readonly TestRequest[]): readonly boolean[] {
  const oracle = new ExactCounter();
  const hashers = rules.map((rule) => new KeyHasher(SECRET, rule.ruleId));
  return requests.map(({ at, client, target }) =>
    oracle.admits(
      epochMs(START + at),
      rules.flatMap((rule, index) => {
        if (rule.name === "login" && target !== "/login") {
          return [];
        }
        const hasher = hashers[index] as KeyHasher;
        hasher.tag(new ClientAddress().read(client).toKey(rule.ipv6Prefix));
        return [{ rule, key: client, grid: getWindowAlignment(rule, hasher.lo, epochMs(START + at)) }];
      }),
    ),
  );
}

const algorithm = fc.constantFrom("sliding-window", "token-bucket", "fixed-window");
const requests = fc
  .array(
    fc.record({
      pause: fc.oneof(fc.constant(0), fc.nat(300), fc.nat(20_000)),
      client: fc.constantFrom("203.0.113.1", "203.0.113.2", "203.0.113.3"),
      target: fc.constantFrom("/", "/login"),
    }),
    { maxLength: 200 },
  )
  .map((all) => {
    let at = 0;
    return all.map(({ pause, ...request }) => {
      at += pause;
      return { at, ...request };
    });
  });

describe("the replay's simulation", () => {
  it("decides each request like an exact counter if each client uses one isolate", async () => {
    await fc.assert(
      fc.property(
        requests,
        algorithm,
        fc.integer({ min: 1, max: 30 }),
        fc.nat(10),
        (sent, kind, limit, low) => {
          const rules = readRules([
            {
              name: "login",
              match: { path: "/login" },
              limit: 1 + low,
              window: "10s",
              algorithm: kind,
              exact: false,
            },
            { name: "site", match: { path: "/**" }, limit, window: "1m", algorithm: kind, exact: false },
          ]);
          const decided = decide(rules, sent);
          expect(decided).toHaveLength(sent.length);
          expect(decided.map(({ deniedBy }) => deniedBy === undefined)).toEqual(
            decideExactly(rules, decided),
          );
        },
      ),
      { seed: 1, numRuns: cases(300) },
    );
  });

  it("charges only the logged responses that match `count`", () => {
    const rules = readRules([
      {
        name: "login",
        match: { path: "/login" },
        limit: 3,
        window: "1m",
        count: { status: 401 },
        exact: false,
      },
    ]);
    const statuses = [200, 401, 200, 401, 200, 401, 200, 401];
    const sent = statuses.map((status, at) => ({
      at: at * 1_000,
      client: "203.0.113.1",
      target: "/login",
      status,
    }));
    const denied = decide(rules, sent).filter(({ deniedBy }) => deniedBy !== undefined);
    expect(denied.map(({ at }) => at)).toEqual([6_000, 7_000]);
  });

  it("shares a client's counter between isolates, with at most their local allowances as overshoot", () => {
    const rules = readRules([
      { name: "site", match: { path: "/**" }, limit: 20, window: "1h", threshold: 4, grace: 0 },
    ]);
    const sent = Array.from({ length: 80 }, (_, at) => ({
      at: at * 1_000,
      client: "203.0.113.1",
      target: "/",
      isolate: at % 4,
    }));
    const admitted = decide(rules, sent, 4).filter(({ deniedBy }) => deniedBy === undefined).length;
    expect(admitted).toBeGreaterThanOrEqual(20);
    expect(admitted).toBeLessThanOrEqual(20 + 3 * 3);
  });

  it("deletes the counters of clients whose usage has expired", () => {
    const rules = readRules([{ name: "site", match: { path: "/**" }, limit: 1, window: "1s" }]);
    const simulation = new ReplaySimulation({
      rules,
      secret: SECRET,
      isolates: 1,
      clients: 100,
      start: epochMs(START),
    });
    for (let at = 0; at < 3_000; at += 1) {
      const entry = toLogEntry({ at: at * 100, client: `10.0.${at >> 8}.${at & 0xff}`, target: "/" });
      simulation.request(toRequestAttributes(entry), toResponseAttributes(entry), 0, entry.at, () => {});
    }
    expect(simulation.accountCount).toBeGreaterThan(0);
    expect(simulation.accountCount).toBeLessThan(100);
  });
});

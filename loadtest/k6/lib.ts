/**
 * Helpers for the k6 scripts. This file runs in k6, so it cannot import Node's modules.
 *
 * Environment variables configure a script (`k6 run -e NAME=VALUE`):
 *   POPS       the POPs and their URLs, as JSON: {"LHR":"http://127.0.0.1:8788"}
 *   LIMIT, THRESHOLD, WINDOW (seconds)   the rule that the script expects
 *   SOURCES    the isolates that one client reaches: k in L + (k − 1)(T − 1 + grace)
 *   WINDOWS    the windows that the run touches (default: the most that it could touch)
 *   RATE, SECONDS or MINUTES             the load
 *   LATENCY_MS the maximum p95 of each POP. It is a sanity check, far above any network latency.
 *   RUN        determines the clients' IP addresses (default: the current time)
 */
import http from "k6/http";
import { Counter } from "k6/metrics";
import { PLANS, type Plan, type ScriptName } from "./plans.ts";

export interface Pop {
  readonly name: string;
  readonly url: string;
}

/** The data that `setup` passes to every iteration. */
export interface Run {
  readonly run: string;
}

export interface LimiterResponse {
  readonly status: number;
  /** The decision in the header `x-onecount`. */
  readonly decision: string;
}

const admitted = new Counter("admitted");
const denied = new Counter("denied");
/** Requests that waited for the client's owner. */
const waited = new Counter("waited");
/** Requests that `on_failure` decided. The maximum overshoot does not apply to them. */
const degraded = new Counter("degraded");
const unexpectedStatus = new Counter("unexpected_status");

http.setResponseCallback(http.expectedStatuses(200, 429));

/** Reads a positive number from the environment. */
function readSetting(name: string, fallback: number): number {
  const text = __ENV[name];
  if (text === undefined || text === "") {
    return fallback;
  }
  const value = Number(text);
  if (!(value > 0)) {
    throw new Error(`${name}: expected a positive number, got ${text}`);
  }
  return value;
}

function readPops(): readonly Pop[] {
  const text = __ENV.POPS;
  if (!text) {
    throw new Error(`POPS is not set. Pass it like this: -e POPS='{"LHR":"http://127.0.0.1:8788"}'`);
  }
  return Object.entries(JSON.parse(text) as Record<string, string>).map(([name, url]) => ({ name, url }));
}

export const POPS = readPops();

/** Returns the POP at an index, which wraps around. */
export function getPop(index: number): Pop {
  const pop = POPS[index % POPS.length];
  if (pop === undefined) {
    throw new Error("POPS is empty");
  }
  return pop;
}

/** Returns a script's settings, with the environment's overrides. */
export function readPlan(script: ScriptName) {
  const plan: Plan = PLANS[script];
  const limit = readSetting("LIMIT", plan.limit);
  const threshold = readSetting("THRESHOLD", plan.threshold);
  const grace = plan.grace === "auto" ? Math.floor(threshold / 2) : 0;
  const windowSeconds = readSetting("WINDOW", plan.windowSeconds);
  const sources = readSetting("SOURCES", Math.min(POPS.length, plan.sources ?? POPS.length));
  const seconds = 60 * readSetting("MINUTES", readSetting("SECONDS", plan.seconds) / 60);
  return {
    limit,
    threshold,
    // k6 accepts only integers.
    rate: Math.max(1, Math.round(readSetting("RATE", plan.rate))),
    seconds,
    /** The guaranteed maximum for one client in one window. */
    bound: limit + (sources - 1) * (threshold - 1 + grace),
    windows: readSetting("WINDOWS", Math.ceil(seconds / windowSeconds) + 1),
  };
}

/** Formats a duration for k6. */
export const formatSeconds = (seconds: number): string => `${Math.round(1_000 * seconds)}ms`;

/** Returns the virtual users that a rate needs. With too few, k6 drops iterations. */
export const getVuCount = (rate: number, secondsEach = 1): number =>
  Math.max(10, Math.ceil(rate * secondsEach));

/** Adds the thresholds that all scripts share to a script's own. */
export function withCommonThresholds(own: Record<string, string[]>): Record<string, string[]> {
  const latency = readSetting("LATENCY_MS", 1_000);
  return {
    ...own,
    ...Object.fromEntries(POPS.map(({ name }) => [`http_req_duration{pop:${name}}`, [`p(95)<${latency}`]])),
    degraded: ["count==0"],
    unexpected_status: ["count==0"],
    dropped_iterations: ["count==0"],
  };
}

/** Runs once before the load. Each virtual user has its own modules, so this is their only shared data. */
export const setup = (): Run => ({ run: __ENV.RUN || String(Date.now()) });

/**
 * Returns an IP address that no other run uses. Each client gets its own /64, because the limiter counts IPv6 by that
 * prefix.
 */
export function getClientAddress({ run }: Run, client: number): string {
  let hash = 0x811c9dc5;
  for (const character of run) {
    hash = Math.imul(hash ^ (character.codePointAt(0) ?? 0), 0x01000193);
  }
  const parts = [(hash >>> 8) & 0xffff, client >>> 16, client & 0xffff];
  return `fd${(hash >>> 24).toString(16).padStart(2, "0")}:${parts.map((part) => part.toString(16)).join(":")}::1`;
}

/**
 * Sends one request, and counts its result.
 * @param tags added to the metrics `admitted` and `denied`
 * @param target replaces the script's method and path
 */
export async function send(
  script: ScriptName,
  pop: Pop,
  client: string,
  tags: Record<string, string> = {},
  { method, path }: Pick<Plan, "method" | "path"> = PLANS[script],
): Promise<LimiterResponse> {
  const { status, headers } = await http.asyncRequest(method, `${pop.url}${path}`, null, {
    headers: { "CF-Connecting-IP": client },
    tags: { pop: pop.name },
  });
  const decision = /decision=(\w+)/.exec(headers["X-Onecount"] ?? "")?.[1] ?? "none";
  if (status === 200) {
    admitted.add(1, tags);
  } else if (status === 429) {
    denied.add(1, tags);
  } else {
    unexpectedStatus.add(1, { status: String(status) });
  }
  if (decision === "owner") {
    waited.add(1);
  }
  if (decision === "degraded") {
    degraded.add(1);
  }
  return { status, decision };
}

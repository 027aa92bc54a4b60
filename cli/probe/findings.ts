/**
 * Judges a recording with the checker. The probe sees less than a test does: it knows neither the number of isolates
 * nor their evictions. A result that either could explain is inconclusive, and never a violation.
 */
import { formatCount } from "../terminal/columns.ts";
import { checkHistory, findFullestWindow, type Violation } from "./checker.ts";
import {
  type Call,
  type ClientHistory,
  type Disruption,
  type Guarantee,
  isAllowed,
  isFallback,
} from "./history.ts";
import type { Plan, PlannedClient } from "./plan.ts";
import type { Recording } from "./run.ts";

/** In a longer window, leases total a sixteenth of the limit instead of a quarter. */
const SHORT_WINDOW_MAX_MS = 120_000;

const POSSIBLE_EVICTION: Disruption = { at: 0, description: "an isolate can be evicted at any time" };

export interface Finding {
  readonly check: Violation["check"];
  readonly result: "passed" | "violated" | "inconclusive" | "skipped";
  readonly detail: string;
}

export interface Judgment {
  readonly findings: readonly Finding[];
  /** The burst's allowed requests beyond the limit, including those of `on_failure`. Undefined if not measured. */
  readonly overshoot: number | undefined;
  /** The histories that have a violation. */
  readonly violated: readonly ClientHistory[];
}

type Verdict = readonly [result: Finding["result"], detail: string];

const isRejected = ({ outcome }: Call): boolean => outcome === "rejected";
const isDecided = (call: Call): boolean => call.source !== undefined && !isFallback(call);

export const getLocalAllowance = ({ rule: { threshold, grace = 0, limit } }: Plan): number =>
  Math.min(threshold - 1 + grace, limit);

function getGuarantee(plan: Plan, { limit }: PlannedClient): Guarantee {
  const { algorithm, windowMs, lease, onFailure } = plan.rule;
  return {
    limit,
    windowMs: algorithm === "fixed-window" ? Infinity : windowMs,
    localAllowance: getLocalAllowance(plan),
    leasesMax: lease === 0 ? 0 : Math.floor(limit / (windowMs > SHORT_WINDOW_MAX_MS ? 16 : 4)),
    onFailure,
  };
}

/** Under `block_for`, the first rejection starts a ban, which explains all later ones. */
const dropBanned = (calls: readonly Call[]): readonly Call[] => {
  const first = calls.find(isRejected);
  return calls.filter((call) => !isRejected(call) || isFallback(call) || call === first);
};

/** @param assumesEviction whether an isolate may have been evicted with a lease */
function findViolations(plan: Plan, recording: Recording, assumesEviction: boolean): readonly Violation[] {
  const { burst, ban, banned, recordedUsage } = recording;
  const describe = (name: "steady" | "burst" | "banned", calls: readonly Call[]): ClientHistory => ({
    name,
    guarantee: getGuarantee(plan, plan[name]),
    calls: plan.hasBans ? dropBanned(calls) : calls,
    bans: name === "banned" ? [ban] : [],
  });
  // An evicted isolate can lose usage, so only too much usage is a violation.
  const hasAllUsage = recordedUsage !== undefined && recordedUsage >= burst.filter(isAllowed).length;
  const steadyCalls = recording.steady.map(({ call }) => call);
  const clients = [
    describe("steady", steadyCalls),
    { ...describe("burst", burst), ...(hasAllUsage && { recordedUsage }) },
    describe("banned", banned),
  ];
  return clients.flatMap((client) => {
    // The banned client never gets a lease.
    const mayLoseLease = assumesEviction && client.name !== "banned" && client.guarantee.leasesMax > 0;
    return checkHistory({ clients: [client], disruptions: mayLoseLease ? [POSSIBLE_EVICTION] : [] });
  });
}

/** Returns the most allowed requests that one window of the burst certainly had. */
const countAllowed = (plan: Plan, calls: readonly Call[]): number =>
  findFullestWindow(calls.filter(isAllowed), getGuarantee(plan, plan.burst).windowMs).length;

function judgeOvershoot(plan: Plan, { burst, isOneWindow }: Recording): Verdict {
  const { limit } = plan.burst;
  if (!burst.some(isDecided)) {
    return ["skipped", "the burst got no regular decision"];
  }
  if (!isOneWindow) {
    return ["skipped", "the window may have ended during the burst; run the probe again"];
  }
  const allowed = countAllowed(plan, burst.filter(isDecided));
  const counts = `${allowed} allowed under a limit of ${limit}${burst.some(isFallback) ? ", apart from on_failure" : ""}`;
  if (allowed > limit) {
    const isolates = 1 + Math.ceil((allowed - limit) / getLocalAllowance(plan));
    return [
      "inconclusive",
      `${counts}; that is within the bound if at least ${isolates} isolates served the key`,
    ];
  }
  const hasReachedLimit = burst.some((call) => isRejected(call) && isDecided(call));
  return hasReachedLimit
    ? ["passed", counts]
    : ["inconclusive", `${counts}; the burst did not reach the limit`];
}

function judgeRejections({ steady, burst }: Recording): Verdict {
  const calls = [...steady.map(({ call }) => call), ...burst];
  if (!calls.some(isDecided)) {
    return ["skipped", "no request got a regular decision"];
  }
  return calls.every(isDecided)
    ? ["passed", "no key was rejected below its limit"]
    : ["passed", "no key was rejected below its limit, apart from quota that failures can explain"];
}

function judgeRetryAfter({ rule, hasBans }: Plan, { steady, burst }: Recording): Verdict {
  const rejections = burst.filter(isRejected).length;
  if (hasBans) {
    return ["skipped", "under block_for, Retry-After is the length of the ban"];
  }
  if (rule.algorithm === "fixed-window") {
    return ["skipped", "the probe checks it only for sliding windows"];
  }
  if (!burst.every(isDecided) || !steady.every(({ call }) => isDecided(call))) {
    return ["skipped", "Retry-After is not guaranteed after a failure"];
  }
  if (rejections === 0) {
    return ["skipped", "no request was rejected"];
  }
  return ["passed", `Retry-After was not too long in ${formatCount(rejections, "rejection")}`];
}

function judgeBan(plan: Plan, { ban, banned }: Recording): Verdict {
  if (!ban.isConfirmed) {
    return ["skipped", "the call that sets the ban failed"];
  }
  const decided = banned.filter(isDecided);
  if (decided.length === 0) {
    return ["skipped", "the banned key got no regular decision"];
  }
  const allowed = decided.filter(isAllowed).length;
  const counts = `${allowed} of ${formatCount(decided.length, "request")} allowed after the ban`;
  if (allowed === 0) {
    return ["passed", counts];
  }
  const isolates = formatCount(Math.ceil(allowed / getLocalAllowance(plan)), "isolate");
  return [
    "inconclusive",
    `${counts}; that is within the bound if at least ${isolates} had not heard of it yet`,
  ];
}

function judgeUsage({ rule }: Plan, { burst, recordedUsage }: Recording): Verdict {
  const allowed = burst.filter(isAllowed).length;
  if (!rule.usage) {
    return ["skipped", "the rule records no usage"];
  }
  if (allowed === 0) {
    return ["skipped", "no request was allowed"];
  }
  if (recordedUsage === undefined) {
    return ["skipped", "the usage report was unavailable"];
  }
  const counts = `${allowed} allowed, ${recordedUsage} recorded`;
  return recordedUsage < allowed
    ? ["inconclusive", `${counts}; the rest is late, or was lost with an evicted isolate`]
    : ["passed", counts];
}

function judgeOutage({ rule }: Plan, { steady, burst, banned }: Recording): Verdict {
  const fallbacks = [...steady.map(({ call }) => call), ...burst, ...banned].filter(isFallback);
  if (fallbacks.length === 0) {
    return ["skipped", "no owner was unreachable"];
  }
  const counts = `on_failure allowed ${fallbacks.filter(isAllowed).length} of ${formatCount(fallbacks.length, "request")}`;
  return rule.onFailure === "local"
    ? ["inconclusive", `${counts}; the bound depends on the number of isolates`]
    : ["passed", counts];
}

/** The probe does not wait for `Retry-After`, so it has no finding for `retry-too-early`. */
export function judge(plan: Plan, recording: Recording): Judgment {
  const overshoot = judgeOvershoot(plan, recording);
  const verdicts: readonly (readonly [Finding["check"], Verdict])[] = [
    ["overshoot", overshoot],
    ["false-rejection", judgeRejections(recording)],
    ["retry-too-late", judgeRetryAfter(plan, recording)],
    ["ban", judgeBan(plan, recording)],
    ["usage", judgeUsage(plan, recording)],
    ["outage", judgeOutage(plan, recording)],
  ];
  const findChecked = (assumesEviction: boolean): readonly Violation[] =>
    findViolations(plan, recording, assumesEviction).filter((violation) =>
      verdicts.some(([check, [result]]) => check === violation.check && result !== "skipped"),
    );
  const [violations, suspicions] = [findChecked(true), findChecked(false)];
  return {
    findings: verdicts.map(([check, [result, detail]]): Finding => {
      const [violation, suspicion] = [violations, suspicions].map((all) =>
        all.find((one) => one.check === check),
      );
      if (violation !== undefined) {
        return { check, result: "violated", detail: violation.description };
      }
      if (suspicion === undefined) {
        return { check, result, detail };
      }
      return {
        check,
        result: "inconclusive",
        detail: `${suspicion.description}; an evicted isolate's lease can explain that`,
      };
    }),
    overshoot:
      overshoot[0] === "skipped"
        ? undefined
        : Math.max(0, countAllowed(plan, recording.burst) - plan.burst.limit),
    violated: [...new Set(violations.map(({ client }) => client))],
  };
}

/** Describes the state of the dashboard's connection, and problems of the limiter itself. Pure. */
import { OVERLOAD_SHOWN_FOR, SHEDDING_SHOWN_FOR } from "../../../../shared/hub/periods.ts";
import { mergeShedding } from "../../../metrics/logic/shedding.ts";
import { formatList, formatQuota, formatTimeOfDay } from "../phrases.ts";
import type { State } from "./state.ts";
import type { StreamStatus } from "./stream.ts";

/** The stream sends a message every few seconds. After this time without one, the data is shown as stale. */
const STALE_MS = 8_000;
/** Streams are replaced regularly. Shorter gaps are not shown. */
const HANDOVER_MS = 2_500;

export interface StreamHealth {
  readonly kind: "connecting" | "live" | "stale";
  readonly label: string;
  /** Why the data is stale, and what happens next. */
  readonly problem?: string;
}

const formatSeconds = (ms: number): string => `${Math.max(1, Math.round(ms / 1_000))} s`;

/**
 * @param idleMs the time since the last message; `undefined` before the first
 * @param browserNow the browser's clock
 */
export function describeConnection(
  status: StreamStatus,
  idleMs: number | undefined,
  browserNow: number,
): StreamHealth {
  const ageNote = idleMs === undefined ? "" : ` The data is ${formatSeconds(idleMs)} old.`;
  if (status.kind === "refused") {
    return { kind: "stale", label: "Disconnected", problem: "The token was refused. Reload the page." };
  }
  const isLive = (idleMs ?? Infinity) < (status.kind === "live" ? STALE_MS : HANDOVER_MS);
  if (isLive) {
    return { kind: "live", label: "Live" };
  }
  if (status.kind === "waiting") {
    const retry = `Reconnecting in ${formatSeconds(status.until - browserNow)}.`;
    return { kind: "stale", label: "Stale", problem: `Connection lost: ${status.why}.${ageNote} ${retry}` };
  }
  return status.kind === "live" && idleMs !== undefined
    ? { kind: "stale", label: "Stale", problem: `The Worker has stopped sending updates.${ageNote}` }
    : { kind: "connecting", label: "Connecting…" };
}

/** Returns one message for all invalid rules. */
export function describeInvalidRules({ configProblems }: State): readonly string[] {
  if (configProblems.length === 0) {
    return [];
  }
  return [
    `A rule is invalid, so it does not apply as written, and the dashboard does not list it. Correct the configuration and deploy: ${configProblems.join("; ")}.`,
  ];
}

/** Returns one message for each rule whose owners are unreachable from some POPs. */
export function describeOutages(state: State, now: number): readonly string[] {
  const byRule = new Map<string, { readonly pops: Set<string>; since: number }>();
  for (const { adrift } of state.limited.values()) {
    for (const { pop, rule, since } of adrift) {
      const known = byRule.get(rule) ?? { pops: new Set(), since };
      known.pops.add(pop);
      known.since = Math.min(known.since, since);
      byRule.set(rule, known);
    }
  }
  return Array.from(byRule, ([version, { pops, since }]) => {
    const rule = state.rules.get(version);
    const outage = `The Durable Objects of the rule ${rule?.name ?? version} have been unreachable from ${formatList([...pops])} since ${formatTimeOfDay(since, now)}.`;
    if (rule === undefined) {
      return outage;
    }
    const fallbackText = {
      local: `Each isolate there enforces the limit of ${formatQuota(rule)} locally.`,
      open: "The rule fails open there: requests that need a Durable Object are allowed.",
      closed: "The rule fails closed there: requests that need a Durable Object get a 503 response.",
    };
    return `${outage} ${fallbackText[rule.onFailure]}`;
  });
}

/** Returns one message for all hubs that are overloaded, or have recently been. */
export function describeOverloads({ limited }: State, now: number): readonly string[] {
  const overloads = [...limited.values()].flatMap(({ region, overload }) =>
    overload !== undefined && now - overload.until < OVERLOAD_SHOWN_FOR ? { region, ...overload } : [],
  );
  if (overloads.length === 0) {
    return [];
  }
  const regions = formatList(overloads.map(({ region }) => region));
  const since = formatTimeOfDay(Math.min(...overloads.map((overload) => overload.since)), now);
  const until = formatTimeOfDay(Math.max(...overloads.map((overload) => overload.until)), now);
  const subject = overloads.length === 1 ? `The hub of ${regions} was` : `The hubs of ${regions} were`;
  return [
    `${subject} overloaded ${since === until ? `at ${since}` : `from ${since} to ${until}`}. During an overload, bans can apply late, and clients under their limit can be rejected. Unless an attack had just begun, spread your traffic over Workers with separate Durable Objects.`,
  ];
}

export interface SheddingNotice {
  readonly rule: string;
  readonly isOver: boolean;
  readonly text: string;
}

/** Returns one notice for each rule that sheds load, or has recently stopped. */
export function describeShedding({ limited, deployed }: State, now: number): readonly SheddingNotice[] {
  const periods = [...limited.values()]
    .flatMap(({ shedding }) => shedding)
    .filter(({ until }) => now - until < SHEDDING_SHOWN_FOR);
  return Array.from(mergeShedding(periods, deployed), ([rule, { since, until }]) => {
    const start = formatTimeOfDay(since, now);
    const isOver = until <= now;
    const text = isOver
      ? `The rule ${rule} works as usual again. Because of high load, it sent all requests to Durable Objects from ${start} to ${formatTimeOfDay(until, now)}.`
      : `Because of high load, the rule ${rule} has been sending all requests to Durable Objects since ${start}. Limits still apply, but requests take longer and cost more.`;
    return { rule, isOver, text };
  }).sort((a, b) => a.rule.localeCompare(b.rule));
}

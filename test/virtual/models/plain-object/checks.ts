/**
 * The promises, stated in terms of what a client sends and receives. Each check takes one client's exchanges in order
 * of arrival, and describes the first violation that it finds.
 */
import { ExactCounter } from "../../../../simulation/replay/exact-counter.ts";
import { getHintedPlace } from "../../../../simulation/virtual-platform/places.ts";
import {
  type Exchange,
  getAllowance,
  getCapacity,
  getCharge,
  getCost,
  getMarginMs,
  getPeriod,
  getPop,
  getRoundTripMs,
  type Rule,
  type Setup,
  WINDOWS_MS,
} from "./case.ts";

export type Check = (
  setup: Setup,
  exchanges: readonly Exchange[],
  plain: readonly Exchange[],
) => string | undefined;

const describe = ({ atMs, isolate }: Exchange): string => `the request at ${atMs} ms in isolate ${isolate}`;

const listAllowed = (exchanges: readonly Exchange[]): Exchange[] =>
  exchanges.filter(({ isAllowed }) => isAllowed);

/** Returns the most that one central counter allows from `from` to `to`, including both. */
function getCentralMax(rule: Rule, from: number, to: number): number {
  const windowMs = WINDOWS_MS[rule.window];
  if (rule.algorithm === "token-bucket") {
    return getCapacity(rule) + (rule.limit * (to - from)) / windowMs;
  }
  if (rule.algorithm === "fixed-window") {
    return rule.limit * (getPeriod(rule, to) - getPeriod(rule, from) + 1);
  }
  return rule.limit * (Math.floor((to - from) / windowMs) + 1);
}

/** Adds the published overshoot, which is 0 under an exact rule. */
function getPublishedMax(rule: Rule, from: number, to: number, isolates: number): number {
  const central = getCentralMax(rule, from, to);
  const allowances =
    rule.algorithm === "token-bucket"
      ? isolates * (Math.ceil((to - from) / WINDOWS_MS[rule.window]) + 1)
      : (isolates - 1) * (central / rule.limit);
  return central + allowances * getAllowance(rule);
}

/**
 * A request counts from one moment between its arrival and its response. No interval may therefore contain both moments
 * of more requests than the rule allows in it. A concurrency limit is judged by when the handlers ran.
 */
export const checkUpperBound: Check = ({ rules }, exchanges) => {
  const allowed = listAllowed(exchanges).sort((a, b) => a.decidedAt - b.decidedAt);
  for (const [index, rule] of rules.entries()) {
    const start = rule.algorithm === "concurrent" ? "decidedAt" : "arrivedAt";
    for (const first of allowed) {
      const isolates = new Set<number>();
      let sum = 0;
      for (const last of allowed) {
        if (last[start] < first[start]) {
          continue;
        }
        sum += getCost(rule, last.cost);
        const max = getPublishedMax(rule, first[start], last.decidedAt, isolates.add(last.isolate).size);
        if (sum > max) {
          return `overshoot: rule ${index} allowed ${sum} instead of ${max} within ${last.decidedAt - first[start]} ms of ${describe(first)}`;
        }
      }
    }
  }
  return undefined;
};

/** Returns the quota that is left after the last request, if all were counted, and the others `marginMs` late. */
function getHeadroom(rule: Rule, exchanges: readonly Exchange[], marginMs: number): number {
  const now = exchanges.at(-1)?.arrivedAt ?? 0;
  let headroom = getCapacity(rule);
  let sum = 0;
  for (const { arrivedAt, cost } of exchanges.toReversed()) {
    sum += getCost(rule, cost);
    headroom = Math.min(headroom, getCentralMax(rule, Math.min(now, arrivedAt + marginMs), now) - sum);
  }
  return headroom;
}

/** Returns when the client first leaves less than this share of the rule's quota unused. */
function findFirstExcess(setup: Setup, rule: Rule, exchanges: readonly Exchange[], share: number): number {
  const marginMs = getMarginMs(setup);
  const first = exchanges.find(
    (_, index) => getHeadroom(rule, exchanges.slice(0, index + 1), marginMs) < share * getCapacity(rule),
  );
  return first?.arrivedAt ?? Number.POSITIVE_INFINITY;
}

/** A client is not rejected for as long as its arrivals keep to the limit, with a margin for the network's delay. */
const checkNoFalseRejection: Check = (setup, exchanges) => {
  const excessAt = Math.min(...setup.rules.map((rule) => findFirstExcess(setup, rule, exchanges, 0)));
  const rejected = exchanges.filter(({ isAllowed, decidedAt }) => !isAllowed && decidedAt < excessAt);
  return (
    rejected[0] &&
    `false rejection: ${rejected.length} of ${exchanges.length}, first ${describe(rejected[0])}`
  );
};

const appliesTo = ({ onlyRule }: Exchange, index: number): boolean => (onlyRule ?? index) === index;

/** Returns when a request fits, from `at` on, beside the allowed ones among other requests. */
export function findFit(
  { rules }: Setup,
  exchange: Exchange,
  others: readonly Exchange[],
  at: number,
): number {
  const allowed = listAllowed(others).sort((a, b) => a.decidedAt - b.decidedAt);
  const times = rules.map((rule, index) => {
    const [counter, charge] = [new ExactCounter(), getCharge(rule, at)];
    for (const { decidedAt, cost } of allowed.filter((other) => appliesTo(other, index))) {
      counter.admit(Math.min(at, decidedAt), charge, getCost(rule, cost));
    }
    return appliesTo(exchange, index) ? counter.fitsFrom(at, charge, getCost(rule, exchange.cost)) : at;
  });
  return Math.max(...times);
}

/**
 * No rejected request fits beside the allowed ones, even after the client has exceeded its limit. Quota that became free less
 * than a round trip ago does not count, because a distant isolate cannot know of it yet. There is no other tolerance.
 */
export const checkEveryRejection: Check = (setup, exchanges) => {
  const roundTripMs = getMarginMs(setup) / 2;
  const rejected = exchanges.filter((exchange) => {
    if (exchange.isAllowed) {
      return false;
    }
    const { decidedAt } = exchange;
    const others = exchanges.filter(({ arrivedAt }) => arrivedAt <= decidedAt);
    return [decidedAt - roundTripMs, decidedAt].every((at) => findFit(setup, exchange, others, at) <= at);
  });
  return rejected[0] && `false rejection: ${rejected.length} that fitted, first ${describe(rejected[0])}`;
};

/**
 * A client gets 90 % of what the plain object gives it, rounded down to whole requests. The order of simultaneous
 * requests decides which costs fit, so it is enough to get that share in the unit of one rule.
 */
const checkThroughput: Check = ({ rules }, exchanges, plain) => {
  const costMax = Math.max(...exchanges.map(({ cost }) => cost));
  const sum = (rule: Rule, all: readonly Exchange[]): number =>
    listAllowed(all).reduce((total, { cost }) => total + getCost(rule, cost), 0);
  if (rules.some((rule) => sum(rule, exchanges) + getCost(rule, costMax) > 0.9 * sum(rule, plain))) {
    return undefined;
  }
  return `starved: got ${rules.map((rule) => `${sum(rule, exchanges)} instead of ${sum(rule, plain)}`).join(", and ")}`;
};

export const checkNoFallback: Check = (_, exchanges) => {
  const first = exchanges.find(({ isFallback }) => isFallback);
  return first && `fallback: ${describe(first)}, after ${first.decidedAt - first.arrivedAt} ms`;
};

const getLeasedShare = ({ window }: Rule): number => (WINDOWS_MS[window] > 120_000 ? 1 / 16 : 1 / 4);

/** A bucket that refills in under half a second has no leases. */
const hasLeases = (rule: Rule): boolean =>
  rule.algorithm !== "concurrent" &&
  (getCapacity(rule) * WINDOWS_MS[rule.window]) / rule.limit >= 500 &&
  Math.min(rule.limit, getCapacity(rule)) * getLeasedShare(rule) >= 1;

/** Returns the time from which a request may need quota that a lease or another undecided request holds. */
function findFirstContention(setup: Setup, rule: Rule, exchanges: readonly Exchange[]): number {
  if (hasLeases(rule) && setup.isolates > 1) {
    return findFirstExcess(setup, rule, exchanges, getLeasedShare(rule));
  }
  const holdsQuota = rule.algorithm === "concurrent" || setup.rules.length > 1;
  return holdsQuota ? findFirstExcess(setup, rule, exchanges, 0) : Number.POSITIVE_INFINITY;
}

/** A request whose quota is about to return waits for it instead of being rejected, for at most this long in all. */
const QUOTA_WAIT_MS = 1_000;

/** True if the request does not fit beside those that were allowed, or were undecided while it waited. */
function isOverLimit(setup: Setup, exchanges: readonly Exchange[], exchange: Exchange): boolean {
  const others = exchanges.filter(
    (other) =>
      other !== exchange &&
      other.arrivedAt <= exchange.decidedAt &&
      (other.isAllowed || other.decidedAt >= exchange.arrivedAt),
  );
  const counted = others
    .map((other) => ({ ...other, arrivedAt: other.decidedAt }))
    .sort((a, b) => a.arrivedAt - b.arrivedAt);
  return setup.rules.some((rule) => getHeadroom(rule, [...counted, exchange], getMarginMs(setup)) < 0);
}

/**
 * A new isolate asks its hub before it allows a request, and a quiet isolate before it rejects one. A job's hub can be far
 * away.
 */
function getHubWaitMs(setup: Setup, isolate: number): number {
  const region = setup.api === "job" ? "enam" : REGIONS[getPop(setup, isolate).continent];
  return getRoundTripMs(getPop(setup, isolate), getHintedPlace(region ?? "")) + HUB_POLL_MS;
}

const REGIONS: Readonly<Record<string, string>> = { EU: "weur", NA: "enam", AS: "apac" };
const HUB_POLL_MS = 10;
const NEW_ISOLATE_WAIT_MS = 600;

/** After this long without a request, an isolate has no connection to its hub. */
const QUIET_MS = 30_000;

/**
 * Returns a later rule under which the client may have been claimed while this isolate was quiet. The isolate then learns
 * of the claim while the request waits for an earlier rule's owner, and has to ask that rule's owner too.
 */
function findUnknownClaim(
  { rules }: Setup,
  earlier: readonly Exchange[],
  exchange: Exchange,
): Rule | undefined {
  const getAgeMs = ({ arrivedAt }: Exchange): number => exchange.arrivedAt - arrivedAt;
  const isHere = ({ isolate }: Exchange): boolean => isolate === exchange.isolate;
  if (earlier.some((other) => isHere(other) && getAgeMs(other) < QUIET_MS)) {
    return undefined;
  }
  return earlier.some((other) => !isHere(other))
    ? rules.slice(1).find((rule) => getAllowance(rule) > 0)
    : undefined;
}

/** A request within its limit, for which no lease has to be revoked, waits for one round trip. */
const checkOneRoundTrip: Check = (setup, exchanges) => {
  const contendedAt = Math.min(...setup.rules.map((rule) => findFirstContention(setup, rule, exchanges)));
  // An owner is created next to its first caller. With a local allowance, that can be any of the client's isolates.
  const isExact = setup.rules.every((rule) => getAllowance(rule) === 0);
  const ownerPops = [
    ...new Set((isExact ? exchanges.slice(0, 1) : exchanges).map(({ isolate }) => getPop(setup, isolate))),
  ];
  /** By isolate: a claim lasts for at least a window, so only one request in that time can be the first to learn of it. */
  const claimKnownUntil = new Map<number, number>();
  for (const [index, exchange] of exchanges.entries()) {
    const { isolate, arrivedAt, decidedAt } = exchange;
    const roundTripMs = Math.max(...ownerPops.map((pop) => getRoundTripMs(getPop(setup, isolate), pop)));
    if (decidedAt - arrivedAt <= roundTripMs) {
      continue;
    }
    // An isolate has one call in flight for a client. A request that arrives meanwhile goes in the next, and polls.
    const overlaps = exchanges.some(
      (other, at) =>
        at !== index &&
        other.isolate === isolate &&
        other.decidedAt >= arrivedAt &&
        other.arrivedAt <= decidedAt,
    );
    const quotaMs = isOverLimit(setup, exchanges, exchange) ? QUOTA_WAIT_MS : 0;
    // Such requests can also use up the second rule's local quota. Its owner is then asked after the first.
    const owners = setup.rules.slice(1).some((rule) => getAllowance(rule) > 0 || hasLeases(rule)) ? 2 : 1;
    const hubMs = exchange.isAllowed ? 0 : getHubWaitMs(setup, isolate);
    const ownerMs = (overlaps ? 2.25 * owners : 1) * roundTripMs + quotaMs;
    const newMs = Math.max(
      0,
      Math.min(NEW_ISOLATE_WAIT_MS, getHubWaitMs(setup, isolate)) - exchange.isolateAgeMs,
    );
    // A new isolate asks an owner only after its hub, so that a request from a banned network is not counted.
    const maxMs = newMs + ownerMs + hubMs;
    if (decidedAt - arrivedAt <= maxMs || arrivedAt + maxMs >= contendedAt) {
      continue;
    }
    const claimed = findUnknownClaim(setup, exchanges.slice(0, index), exchange);
    const isNewClaim = claimed !== undefined && arrivedAt >= (claimKnownUntil.get(isolate) ?? 0);
    if (isNewClaim && decidedAt - arrivedAt <= maxMs + roundTripMs) {
      claimKnownUntil.set(isolate, arrivedAt + WINDOWS_MS[claimed.window]);
    } else {
      return `slow ${exchange.isAllowed ? "grant" : "rejection"}: ${describe(exchange)} waited ${decidedAt - arrivedAt} ms, and a round trip takes ${roundTripMs} ms`;
    }
  }
  return undefined;
};

const ALL_CHECKS: readonly Check[] = [
  checkUpperBound,
  checkNoFalseRejection,
  checkThroughput,
  checkNoFallback,
  checkOneRoundTrip,
];

function groupByClient(exchanges: readonly Exchange[]): Map<number, Exchange[]> {
  const groups = new Map<number, Exchange[]>(exchanges.map(({ client }) => [client, []]));
  for (const exchange of exchanges) {
    groups.get(exchange.client)?.push(exchange);
  }
  return groups;
}

/** Returns one violation for each check that fails. */
export function judge(
  setup: Setup,
  exchanges: readonly Exchange[],
  plain: readonly Exchange[],
  checks: readonly Check[] = ALL_CHECKS,
): string[] {
  const byClient = groupByClient(exchanges);
  const plainByClient = groupByClient(plain);
  return checks.flatMap((check) => {
    for (const [client, own] of byClient) {
      const violation = check(setup, own, plainByClient.get(client) ?? []);
      if (violation !== undefined) {
        return `${violation} (client ${client})`;
      }
    }
    return [];
  });
}

/**
 * Estimates what a rule costs per million matching requests, for an assumed traffic mix. All formulas are in
 * this file. `usage.ts` and `prices.ts` convert the message counts into a bill. When in doubt, the model
 * overestimates. `cost.benchmark.test.ts` compares it with the bill benchmark.
 *
 * - Accounts: client windows that have an owner. This is the number of busy clients' requests divided by one such
 *   client's requests per window. Such a client uses `pace` of the limit, but at least the threshold. With
 *   threshold = 1, every request needs the owner, and each of the remaining requests counts as a separate
 *   client.
 * - Lease requests: the waiting requests and owner calls of busy clients, excluding blocked requests. See
 *   `calls.ts`.
 * - Reports: each additional isolate reports once what it had allowed locally, which makes accounts × (isolates
 *   − 1).
 * - Hub messages: each announced claim, each revocation and each block is sent to the hub of every region. The model assumes
 *   that a block stops only one request.
 * - Samples: each sampled request of any other client is one call, to an owner that has no row yet.
 * - Rows: one per lease request, report or stored sample, two for the alarm of each account or stored sample, and one in
 *   each hub for each announced claim. The model assumes that no client stays claimed.
 */
import { REPORT_ROWS_PER_SECOND } from "../../plugins/metrics/logic/reports.ts";
import { COLLECTORS } from "../../plugins/usage/logic/collectors.ts";
import { USAGE_INTERVAL } from "../../plugins/usage/logic/parts.ts";
import { WATCH_JITTER, WATCH_MIN } from "../../shared/isolate/hub/watch-schedule.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { getSpreadPlan, STORED_FRACTION, storesLoneSamples } from "../../shared/rules/bounds/spread-plan.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { type CallModelRule, estimateCalls } from "./calls.ts";
import { estimateClaimedShare } from "./claimed-share.ts";
import { estimateBill, PRICES, type Usage } from "./prices.ts";
import { estimateUsage, HUB_SECONDS, NO_MESSAGES } from "./usage.ts";

/** The traffic that the estimate assumes. */
export interface TrafficMix {
  /** The fraction of requests that come from busy clients, which reach the threshold. */
  readonly busy: number;
  /**
   * The fraction of all requests that are rejected without calling the owner. They come from busy clients.
   */
  readonly blocked: number;
  /** Isolates that see a busy client in a window. */
  readonly isolates: number;
  /** The fraction of its limit that a busy client uses in a window. */
  readonly pace: number;
}

/**
 * One request in five comes from a busy client. These values are guesses; replace them with measurements
 * where available.
 */
export const DEFAULT_TRAFFIC_MIX: TrafficMix = { busy: 0.2, blocked: 0.01, isolates: 3, pace: 0.5 };

/** The round-trip time from an owner to the farthest hub, halfway around the world. */
const FARTHEST_HUB_MS = 300;
/** A claim is announced once, and is followed by about one revocation. */
const ANNOUNCEMENTS_PER_CLAIM = 2;
const REQUESTS = 1_000_000;
const MONTH_MS = 30 * 86_400_000;

/** The cost per million requests. */
export interface RuleCost {
  /** Requests that wait for an owner. */
  readonly asks: number;
  /** Calls to owners: lease requests, reports and samples. */
  readonly ownerRequests: number;
  /** Calls to hubs: announcements from owners. */
  readonly hubMessages: number;
  readonly rowsWritten: number;
  /** The total in US dollars, excluding the Worker's own requests. */
  readonly usd: number;
}

/** Estimates a rule's calls, written rows and price in US dollars, per million requests. */
export function estimateRuleCost(
  rule: CallModelRule,
  { busy, blocked, isolates, pace }: TrafficMix,
): RuleCost {
  const { limit, threshold, cost, window } = rule;
  // A limit of 0 rejects every request, so no owner has to count.
  if (limit === 0) {
    return { asks: 0, ownerRequests: 0, hubMessages: 0, rowsWritten: 0, usd: 0 };
  }
  const alwaysCallsOwner = threshold === 1;
  const coldOwnerRequests = alwaysCallsOwner ? REQUESTS * (1 - busy) : 0;
  const requestsPerWindow = Math.max(1, Math.max(threshold, pace * limit) / cost);
  const accounts = (REQUESTS * busy) / requestsPerWindow + coldOwnerRequests;
  const hotRequests = REQUESTS * (busy - blocked);
  const claimedShare = estimateClaimedShare(rule, requestsPerWindow, isolates);
  const perHotClient = estimateCalls(rule, requestsPerWindow, isolates, claimedShare);
  const asks = (hotRequests * perHotClient.waiting) / requestsPerWindow + coldOwnerRequests;
  const reports = alwaysCallsOwner ? 0 : accounts * (isolates - 1);
  const samples = REQUESTS * (1 - busy) * Math.min(1, cost * (getSpreadPlan(rule)?.probability ?? 0));
  const storedSamples = storesLoneSamples(limit, threshold, window) ? samples * STORED_FRACTION : 0;
  const calls =
    (hotRequests * perHotClient.calls) / requestsPerWindow + coldOwnerRequests + reports + samples;
  const claims = claimedShare * accounts;
  const announcements = (ANNOUNCEMENTS_PER_CLAIM * claims + REQUESTS * blocked) * REGIONS.length;
  const counts = {
    calls,
    asks: calls,
    rowsWritten: calls - samples + storedSamples + claims * REGIONS.length,
    announcements,
    opened: accounts + storedSamples,
  };
  const messages = { ...NO_MESSAGES, ...counts };
  const usage = estimateUsage(messages, REQUESTS, FARTHEST_HUB_MS);
  return {
    asks: Math.round(asks),
    ownerRequests: Math.round(calls),
    hubMessages: Math.round(announcements),
    rowsWritten: Math.round(usage.rowsWritten),
    usd: roundUsd(estimateBill(usage).total),
  };
}

/** Rounds to 0.01 cents. The estimate is no more precise than that. */
const roundUsd = (usd: number): number => Math.round(usd * 10_000) / 10_000;

/**
 * The monthly cost of one isolate, regardless of the rules. A busy isolate connects to its
 * hub every 26 to 28 s and reports over that connection.
 */
export function estimateIsolateMonthUsd(): number {
  const connections = MONTH_MS / (WATCH_MIN + WATCH_JITTER / 2);
  return estimateUsd({
    objectRequests: connections,
    socketMessages: connections,
    objectSeconds: connections * (HUB_SECONDS.connection + HUB_SECONDS.message),
  });
}

/**
 * At the end of each minute, a hub writes two history rows: how requests were decided, and which clients were
 * rejected.
 */
const HISTORY_ROWS_PER_SECOND = 2 / 60;

/**
 * A hub that hibernates forgets its write budget, and stores each report. The benchmark measures up to this multiple of the
 * budget, in regions with a few busy isolates.
 */
const HIBERNATION_FACTOR = 2.5;

/** The maximum monthly cost of storing reports, for all hubs together. */
export function estimateHubsMonthUsd(): number {
  const rowsPerSecond = HIBERNATION_FACTOR * REPORT_ROWS_PER_SECOND + HISTORY_ROWS_PER_SECOND;
  const rowsWritten = REGIONS.length * rowsPerSecond * (MONTH_MS / 1_000);
  return estimateUsd({ rowsWritten, objectSeconds: rowsWritten * HUB_SECONDS.row });
}

/** A busy hub stays awake this long before each delivery, to gather the reports of its isolates. */
const GATHER_SECONDS = USAGE_INTERVAL / 8 / 1_000;
/** A collector reads about this many rows for each delivery. */
const DELIVERY_ROWS_READ = 70;

/**
 * The maximum monthly cost of one rule that records usage. Hubs deliver usage every ten seconds. Each
 * delivery writes a row that is deleted later.
 */
export function estimateUsageMonthUsd(): number {
  const rounds = (MONTH_MS / USAGE_INTERVAL) * REGIONS.length;
  const deliveries = rounds * COLLECTORS.length;
  return estimateUsd({
    objectRequests: deliveries,
    rowsWritten: 2 * deliveries,
    rowsRead: DELIVERY_ROWS_READ * deliveries,
    objectSeconds: rounds * (GATHER_SECONDS + FARTHEST_HUB_MS / 1_000) + deliveries * HUB_SECONDS.row,
  });
}

/**
 * The additional cost of recording usage for a million client-hours. Each takes one row at each collector.
 */
export const estimateClientHoursUsd = (): number =>
  estimateUsd({ rowsWritten: COLLECTORS.length * REQUESTS });

const NO_USAGE: Usage = { requests: 0, objectRequests: 0, rowsWritten: 0, rowsRead: 0, objectSeconds: 0 };
const estimateUsd = (usage: Partial<Usage>): number =>
  roundUsd(estimateBill({ ...NO_USAGE, ...usage }).total);

export interface CostReport {
  readonly requests: number;
  readonly mix: TrafficMix;
  /** The date of the price lists. */
  readonly pricesAsOf: string;
  readonly isolateMonthUsd: number;
  readonly hubsMonthUsd: number;
  /**
   * Set only if a rule records usage: the monthly cost of each such rule, and the cost per million
   * client-hours.
   */
  readonly usageUsd?: { readonly month: number; readonly clientHours: number };
  /** In the order of `rules`. */
  readonly rules: readonly (RuleCost & {
    readonly rule: string;
    readonly plan?: string;
    readonly env?: string;
  })[];
}

export const buildCostReport = (
  rules: readonly (Rule & { readonly env?: string })[],
  mix: TrafficMix,
): CostReport => ({
  requests: REQUESTS,
  mix,
  pricesAsOf: PRICES.asOf.durableObjects,
  isolateMonthUsd: estimateIsolateMonthUsd(),
  hubsMonthUsd: estimateHubsMonthUsd(),
  ...(rules.some(({ usage }) => usage === true) && {
    usageUsd: { month: estimateUsageMonthUsd(), clientHours: estimateClientHoursUsd() },
  }),
  rules: rules.map((rule) => ({
    rule: rule.name,
    ...(rule.plan?.name !== undefined && { plan: rule.plan.name }),
    ...(rule.env !== undefined && { env: rule.env }),
    ...estimateRuleCost(rule, mix),
  })),
});

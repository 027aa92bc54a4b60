/**
 * Finds evidence that a client is abusive. In doubt, a client counts as legitimate: a few missed abusers do
 * not move a limit, and are reported as outliers.
 *
 *    failures, repetition          sufficient alone, whatever else the client does
 *    pace (rate), breadth (paths)  need a second reason; ignored for browsers, as a whole office may share an IP address
 *    agent, no nights (no pause)   only count as second reasons, because feed readers and monitors show both
 *
 * Behaving like a browser or claiming to be a crawler raises the amount of evidence that is needed. It never
 * exempts a client.
 */
import { formatRate } from "../../../shared/proposals/format.ts";
import { formatCount, formatNumber } from "../../terminal/columns.ts";
import { formatLogText } from "../logs/display.ts";
import { type ClientActivity, DISTINCT_PATHS_MAX } from "./client-activity.ts";
import { GROUP_DEFINITIONS, type RequestGroup } from "./groups.ts";
import { WINDOWS, type Window } from "./peak-rates.ts";
import type { SiteProfile } from "./site-profile.ts";
import { type Crawler, isBrowser } from "./user-agents.ts";

export interface SuspicionReason {
  readonly kind: "failures" | "repetition" | "pace" | "breadth" | "agent" | "no nights";
  readonly text: string;
}

/** Fewer requests prove nothing, and no proposed limit is lower than this. */
const REQUESTS_MIN = 10;
/** No person tries this many passwords manually. */
const BRUTE_FORCE_ATTEMPTS_MIN = 20;
/** Failures on fewer paths are probably broken links. */
const PROBED_PATHS_MIN = 5;
/** This many failures are no accident, even among four times as many successful requests. */
const MASS_FAILURES_MIN = 100;
const PROBES_MIN = 5;

type RateThreshold = readonly [RequestGroup, Window, least: number, noun: string];

/** Rates beyond what a person can read. The API rates are higher because one page makes many API requests. */
const SUSPICIOUS_RATES: readonly RateThreshold[] = [
  ["pages", "1m", 30, "pages"],
  ["pages", "1h", 300, "pages"],
  ["forms", "10m", 30, "form submissions"],
  ["api", "1m", 300, "API requests"],
  ["api", "1h", 3_000, "API requests"],
];
/** Rates beyond what a whole office reaches. */
const FLOOD_RATES: readonly RateThreshold[] = [
  ["pages", "1m", 600, "pages"],
  ["pages", "1h", 6_000, "pages"],
  ["forms", "10m", 600, "form submissions"],
  ["api", "1m", 3_000, "API requests"],
  ["files", "1m", 10_000, "static files"],
];
/** The same for logins, in 10 minutes. */
const LOGIN_FLOOD_MIN = 60;
/** A client that requests this few paths at this rate per minute is not reading them. */
const REPEATED_PATHS_MAX = 3;
const REPEATED_RATE_MIN = 100;
const DISTINCT_PATHS_MIN = 30;
const ACTIVE_HOURS_MIN = 20;

/** Returns an empty list for a client that looks legitimate. */
export function findSuspicionReasons(
  client: ClientActivity,
  profile: SiteProfile,
  crawler: Crawler | undefined,
): readonly SuspicionReason[] {
  if (client.requests < REQUESTS_MIN) {
    return [];
  }
  const isBrowserLike = behavesLikeBrowser(client, profile);
  const sufficientReasons = toReasons({
    failures: describeFailures(client, isBrowserLike),
    repetition: crawler?.proof === "verified" ? undefined : describeRepetition(client, profile),
  });
  const isPlausible = crawler === undefined ? isBrowserLike : crawler.proof !== "elsewhere";
  if (isPlausible && sufficientReasons.length === 0) {
    return [];
  }
  const primaryReasons = toReasons({
    pace: describeRate(client, profile, SUSPICIOUS_RATES),
    breadth: describeBreadth(client, profile),
  }).filter(({ text }) => !sufficientReasons.some((reason) => reason.text === text));
  const hours = client.hoursAwake;
  const secondaryReasons = toReasons({
    agent: describeUserAgent(client, profile, crawler),
    "no nights":
      hours >= ACTIVE_HOURS_MIN ? `active for ${formatNumber(hours)} consecutive hours` : undefined,
  });
  const all = [...sufficientReasons, ...primaryReasons, ...secondaryReasons];
  return sufficientReasons.length > 0 || (primaryReasons.length > 0 && all.length > 1) ? all : [];
}

const toReasons = (
  texts: Partial<Record<SuspicionReason["kind"], string | undefined>>,
): readonly SuspicionReason[] =>
  Object.entries(texts).flatMap(([kind, text]) =>
    text === undefined ? [] : { kind: kind as SuspicionReason["kind"], text },
  );

export const loadsAssets = ({ servedFiles, pages }: ClientActivity): boolean =>
  servedFiles > 0 && servedFiles >= pages / 10;

/**
 * Whether the client behaves like a browser. A browser that has all assets cached still sends a `Referer`.
 */
export function behavesLikeBrowser(client: ClientActivity, profile: SiteProfile): boolean {
  const { requests, served, referred, agent } = client;
  if (loadsAssets(client)) {
    return true;
  }
  if (served < requests / 10) {
    return false;
  }
  return profile.hasReferers ? referred >= requests / 2 : !profile.hasAssets && isBrowser(agent);
}

/** An attacker may load the form before each attempt, and follow a redirect after it. */
const mostlyLogsIn = ({ logins, pages, calls }: ClientActivity): boolean => logins >= 0.3 * (pages + calls);

/**
 * Whether a client may belong to a botnet that spreads its guesses over many IP addresses. Its few requests do not make it a
 * suspect, but hundreds of such clients would look like a site on which everybody logs in.
 */
export function mayBeLoginBot(client: ClientActivity, profile: SiteProfile): boolean {
  if (client.logins === 0 || client.servedFiles > 0 || !profile.hasAssets) {
    return false;
  }
  return mostlyLogsIn(client) || (client.servedCalls === 0 && !behavesLikeBrowser(client, profile));
}

function describeFailures(client: ClientActivity, isBrowserLike: boolean): string | undefined {
  const { logins, wrongLogins, failed, rejected, crashedWrites, pages, calls, paths, probes } = client;
  if (wrongLogins >= BRUTE_FORCE_ATTEMPTS_MIN && wrongLogins >= 0.8 * logins) {
    return `${formatNumber(wrongLogins)} of ${formatCount(logins, "login")} failed`;
  }
  const failedMin = isBrowserLike ? 2 * REQUESTS_MIN : REQUESTS_MIN;
  const mostlyFails = failed >= failedMin && failed >= (pages + calls) / 2;
  const failsInBulk =
    failed >= MASS_FAILURES_MIN && failed >= (pages + calls) / 5 && paths.length === DISTINCT_PATHS_MAX;
  if (failsInBulk || (mostlyFails && (paths.length >= PROBED_PATHS_MIN || rejected >= failedMin))) {
    return `${formatNumber(failed)} of ${formatCount(pages + calls, "request")} got a 4xx response`;
  }
  // Reads are left out, because a monitor keeps polling during an outage.
  if (crashedWrites >= MASS_FAILURES_MIN && crashedWrites >= (pages + calls) / 2) {
    return `${formatNumber(crashedWrites)} of ${formatCount(pages + calls, "request")} were writes that got a 5xx response`;
  }
  if (client.missingFiles >= MASS_FAILURES_MIN && client.missingFiles >= 4 * client.servedFiles) {
    return `${formatCount(client.missingFiles, "request")} for static files that do not exist`;
  }
  return probes >= PROBES_MIN
    ? `${formatCount(probes, "request")} for secrets or known vulnerabilities`
    : undefined;
}

function describeRepetition(client: ClientActivity, profile: SiteProfile): string | undefined {
  const { logins, paths } = client;
  for (const group of logins < BRUTE_FORCE_ATTEMPTS_MIN ? [] : client.groups) {
    if (!GROUP_DEFINITIONS[group].isLogin) {
      continue;
    }
    const peaks = client.getPeaks(group);
    if (peaks["1d"] >= BRUTE_FORCE_ATTEMPTS_MIN && mostlyLogsIn(client)) {
      return `${formatCount(logins, "login attempt")}, and little else`;
    }
    if (peaks["10m"] >= LOGIN_FLOOD_MIN) {
      return `${formatCount(peaks["10m"], "login attempt")} in 10 minutes`;
    }
  }
  const rate = client.getPeaks("pages")["1m"];
  if (rate >= REPEATED_RATE_MIN && paths.length <= REPEATED_PATHS_MAX) {
    return `${formatCount(rate, "request")} a minute to only ${formatCount(paths.length, "path")}`;
  }
  return describeRate(client, profile, FLOOD_RATES);
}

function describeRate(
  client: ClientActivity,
  { isApiOfPages }: SiteProfile,
  thresholds: readonly RateThreshold[],
): string | undefined {
  for (const [group, window, minRequests, noun] of thresholds) {
    const peak = group === "api" && !isApiOfPages ? 0 : client.getPeaks(group)[window];
    if (peak >= minRequests) {
      return formatRate(peak, 1_000 * WINDOWS[window]).replace(" ", ` ${noun} `);
    }
  }
  return undefined;
}

function describeBreadth(
  { paths: { length }, pages, calls }: ClientActivity,
  { isApiOfPages }: SiteProfile,
): string | undefined {
  const isBroad = calls > pages ? isApiOfPages && length >= DISTINCT_PATHS_MAX : length >= DISTINCT_PATHS_MIN;
  return isBroad ? formatPathCount(length) : undefined;
}

const formatPathCount = (count: number): string =>
  count === DISTINCT_PATHS_MAX ? `${count} or more different paths` : formatCount(count, "different path");

/** Describes a client that is not a suspect, so that the user can judge it. */
export function describeBehavior(client: ClientActivity): string {
  const { failed, paths, agent } = client;
  return [
    formatPathCount(paths.length),
    `${formatCount(failed, "4xx response")}`,
    loadsAssets(client) ? "loads static files" : "loads few or no static files",
    agent === undefined ? "no user agent" : formatLogText(agent),
  ].join(", ");
}

function describeUserAgent(
  { agent, agentChanges, requests }: ClientActivity,
  profile: SiteProfile,
  crawler: Crawler | undefined,
): string | undefined {
  if (crawler?.proof === "elsewhere") {
    return `claims to be ${crawler.name}, but is outside that crawler's published networks`;
  }
  if (agentChanges > requests / 2) {
    return `changed ${formatNumber(agentChanges)} times`;
  }
  if (agent === undefined) {
    return profile.hasAgents ? "none" : undefined;
  }
  return isBrowser(agent) ? undefined : formatLogText(agent);
}

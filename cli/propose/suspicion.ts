/**
 * Finds evidence that a client is automated. In doubt, a client counts as legitimate: a missed scraper only
 * makes a limit looser, but a customer who is mistaken for a scraper gets rejected.
 *
 *    failures                      sufficient alone
 *    pace (rate), breadth (paths)  need a second reason; ignored for browsers, as a whole office may share an IP address
 *    agent, no nights (no pause)   only count as second reasons, because feed readers and monitors show both
 */
import { formatRate } from "../../shared/proposals/limit.ts";
import { formatLogText } from "../logs/display.ts";
import { formatCount, formatNumber } from "../terminal/columns.ts";
import { type ClientActivity, DISTINCT_PATHS_MAX } from "./client-activity.ts";
import type { RequestGroup } from "./groups.ts";
import { WINDOWS } from "./peak-rates.ts";
import type { SiteProfile } from "./site-profile.ts";
import { type Crawler, isBrowser } from "./user-agents.ts";

export interface SuspicionReason {
  readonly kind: "failures" | "pace" | "breadth" | "agent" | "no nights";
  readonly text: string;
}

/** Fewer requests prove nothing, and no proposed limit is lower than this. */
const REQUESTS_MIN = 10;
/** No person tries this many passwords manually. */
const BRUTE_FORCE_ATTEMPTS_MIN = 20;
/** Failures on fewer paths are probably broken links. */
const PROBED_PATHS_MIN = 5;
/** Rates beyond what a person can read. The API rates are higher because one page makes many API requests. */
const SUSPICIOUS_RATES: readonly (readonly [RequestGroup, "1m" | "1h", least: number, noun: string])[] = [
  ["pages", "1m", 30, "pages"],
  ["pages", "1h", 300, "pages"],
  ["api", "1m", 300, "calls"],
  ["api", "1h", 3_000, "calls"],
];
const DISTINCT_PATHS_MIN = 30;
const ACTIVE_HOURS_MIN = 20;

/** Returns an empty list for a client that looks legitimate. */
export function findSuspicionReasons(
  client: ClientActivity,
  profile: SiteProfile,
  crawler: Crawler | undefined,
): readonly SuspicionReason[] {
  if (client.requests < REQUESTS_MIN) return [];
  const failures = describeFailures(client, profile);
  const isExempt =
    crawler === undefined ? behavesLikeBrowser(client, profile) : crawler.proof !== "elsewhere";
  if (isExempt && failures === undefined) return [];
  const primaryReasons = toReasons({
    failures,
    pace: describeRate(client, profile),
    breadth: describeBreadth(client, profile),
  });
  const hours = client.hoursAwake;
  const secondaryReasons = toReasons({
    agent: describeUserAgent(client, profile, crawler),
    "no nights":
      hours >= ACTIVE_HOURS_MIN ? `requests in each of ${formatNumber(hours)} hours in a row` : undefined,
  });
  const all = [...primaryReasons, ...secondaryReasons];
  return failures !== undefined || (primaryReasons.length > 0 && all.length > 1) ? all : [];
}

const toReasons = (
  texts: Partial<Record<SuspicionReason["kind"], string | undefined>>,
): readonly SuspicionReason[] =>
  Object.entries(texts).flatMap(([kind, text]) =>
    text === undefined ? [] : { kind: kind as SuspicionReason["kind"], text },
  );

const loadsAssets = ({ servedFiles, pages }: ClientActivity): boolean =>
  servedFiles > 0 && servedFiles >= pages / 10;

/**
 * Whether the client behaves like a browser. A browser that has all assets cached still sends a `Referer`.
 */
function behavesLikeBrowser(client: ClientActivity, profile: SiteProfile): boolean {
  const { requests, served, referred, agent } = client;
  if (loadsAssets(client)) return true;
  if (served < requests / 10) return false;
  return profile.hasReferers ? referred >= requests / 2 : profile.endings.length === 0 && isBrowser(agent);
}

function describeFailures(client: ClientActivity, profile: SiteProfile): string | undefined {
  const { logins, wrongLogins, failed, rejected, pages, calls, paths, requests } = client;
  if (wrongLogins >= BRUTE_FORCE_ATTEMPTS_MIN && wrongLogins >= 0.8 * logins)
    return `${formatNumber(wrongLogins)} of ${formatCount(logins, "log-in")} failed`;
  if (loadsAssets(client)) return undefined;
  if (!profile.showsWrongLogins && logins >= BRUTE_FORCE_ATTEMPTS_MIN && logins >= 0.8 * requests)
    return `${formatCount(logins, "log-in")}, and hardly anything after them`;
  const mostlyFails = failed >= REQUESTS_MIN && failed >= (pages + calls) / 2;
  return mostlyFails && (paths.length >= PROBED_PATHS_MIN || rejected >= REQUESTS_MIN)
    ? `${formatNumber(failed)} of ${formatCount(pages + calls, "request")} were answered with 4xx`
    : undefined;
}

function describeRate(client: ClientActivity, { isApiOfPages }: SiteProfile): string | undefined {
  for (const [group, window, minRequests, noun] of SUSPICIOUS_RATES) {
    const peak = group === "api" && !isApiOfPages ? 0 : client.getPeaks(group)[window];
    if (peak >= minRequests) return formatRate(peak, 1_000 * WINDOWS[window]).replace(" ", ` ${noun} `);
  }
  return undefined;
}

function describeBreadth(
  { paths: { length }, pages, calls }: ClientActivity,
  { isApiOfPages }: SiteProfile,
): string | undefined {
  const isBroad = calls > pages ? isApiOfPages && length >= DISTINCT_PATHS_MAX : length >= DISTINCT_PATHS_MIN;
  return isBroad
    ? `${formatNumber(length)}${length === DISTINCT_PATHS_MAX ? " or more" : ""} different paths`
    : undefined;
}

function describeUserAgent(
  { agent, agentChanges, requests }: ClientActivity,
  profile: SiteProfile,
  crawler: Crawler | undefined,
): string | undefined {
  if (crawler?.proof === "elsewhere")
    return `calls itself ${crawler.name}, from no network that is known as that crawler's`;
  if (agentChanges > requests / 2) return `changed ${formatNumber(agentChanges)} times`;
  if (agent === undefined) return profile.hasAgents ? "none" : undefined;
  return isBrowser(agent) ? undefined : `calls itself ${formatLogText(agent)}`;
}

/**
 * Says why a client is no person. In doubt it is honest: a scraper that passes for honest makes a limit looser, while a customer
 * who is taken for a scraper gets denied.
 *
 *    failures                    enough by themselves
 *    pace, breadth               need a second reason, and say nothing of browsers, which may be a whole office's
 *    agent, no nights            only ever second reasons: feed readers and monitors have both
 */
import { paceText } from "../../shared/proposals/limit.ts";
import { count, number } from "../cli/columns.ts";
import { shown } from "../replay/words.ts";
import { type Crawler, isBrowser } from "./agents.ts";
import type { Group } from "./groups.ts";
import { WINDOWS } from "./pace.ts";
import type { Site } from "./survey.ts";
import { PATHS_MAX, type Visitor } from "./visitor.ts";

export interface Reason {
  readonly kind: "failures" | "pace" | "breadth" | "agent" | "no nights";
  readonly text: string;
}

/** Fewer requests show nothing, and no proposed limit is lower. */
const REQUESTS_MIN = 10;
/** Nobody tries so many passwords by hand. */
const GUESSES_MIN = 20;
/** Failures at fewer paths are broken links. */
const PROBES_MIN = 5;
/** More than people read. A page makes many calls. */
const PACES: readonly (readonly [Group, "1m" | "1h", least: number, noun: string])[] = [
  ["pages", "1m", 30, "pages"],
  ["pages", "1h", 300, "pages"],
  ["api", "1m", 300, "calls"],
  ["api", "1h", 3_000, "calls"],
];
const BREADTH_MIN = 30;
const AWAKE_HOURS_MIN = 20;

/** Empty for a client that looks honest. */
export function reasonsAgainst(
  visitor: Visitor,
  site: Site,
  crawler: Crawler | undefined,
): readonly Reason[] {
  if (visitor.requests < REQUESTS_MIN) return [];
  const failures = failuresOf(visitor, site);
  const isExcused = crawler === undefined ? browses(visitor, site) : crawler.proof !== "elsewhere";
  if (isExcused && failures === undefined) return [];
  const deeds = reasons({ failures, pace: paceOf(visitor, site), breadth: breadthOf(visitor, site) });
  const hours = visitor.hoursAwake;
  const marks = reasons({
    agent: agentOf(visitor, site, crawler),
    "no nights": hours >= AWAKE_HOURS_MIN ? `requests in each of ${number(hours)} hours in a row` : undefined,
  });
  const all = [...deeds, ...marks];
  return failures !== undefined || (deeds.length > 0 && all.length > 1) ? all : [];
}

const reasons = (texts: Partial<Record<Reason["kind"], string | undefined>>): readonly Reason[] =>
  Object.entries(texts).flatMap(([kind, text]) =>
    text === undefined ? [] : { kind: kind as Reason["kind"], text },
  );

const loadsFiles = ({ servedFiles, pages }: Visitor): boolean => servedFiles > 0 && servedFiles >= pages / 10;

/** Whether the client does what browsers do. One that has all files in its cache still says where it comes from. */
function browses(visitor: Visitor, site: Site): boolean {
  const { requests, served, referred, agent } = visitor;
  if (loadsFiles(visitor)) return true;
  if (served < requests / 10) return false;
  return site.hasReferers ? referred >= requests / 2 : site.endings.length === 0 && isBrowser(agent);
}

function failuresOf(visitor: Visitor, site: Site): string | undefined {
  const { logins, wrongLogins, failed, rejected, pages, calls, paths, requests } = visitor;
  if (wrongLogins >= GUESSES_MIN && wrongLogins >= 0.8 * logins)
    return `${number(wrongLogins)} of ${count(logins, "log-in")} failed`;
  if (loadsFiles(visitor)) return undefined;
  if (!site.showsWrongLogins && logins >= GUESSES_MIN && logins >= 0.8 * requests)
    return `${count(logins, "log-in")}, and hardly anything after them`;
  const isMost = failed >= REQUESTS_MIN && failed >= (pages + calls) / 2;
  return isMost && (paths.length >= PROBES_MIN || rejected >= REQUESTS_MIN)
    ? `${number(failed)} of ${count(pages + calls, "request")} were answered with 4xx`
    : undefined;
}

function paceOf(visitor: Visitor, { isApiOfPages }: Site): string | undefined {
  for (const [group, window, least, noun] of PACES) {
    const peak = group === "api" && !isApiOfPages ? 0 : visitor.peaksOf(group)[window];
    if (peak >= least) return paceText(peak, 1_000 * WINDOWS[window]).replace(" ", ` ${noun} `);
  }
  return undefined;
}

function breadthOf({ paths: { length }, pages, calls }: Visitor, { isApiOfPages }: Site): string | undefined {
  const isBroad = calls > pages ? isApiOfPages && length >= PATHS_MAX : length >= BREADTH_MIN;
  return isBroad ? `${number(length)}${length === PATHS_MAX ? " or more" : ""} different paths` : undefined;
}

function agentOf(
  { agent, agentChanges, requests }: Visitor,
  site: Site,
  crawler: Crawler | undefined,
): string | undefined {
  if (crawler?.proof === "elsewhere")
    return `calls itself ${crawler.name}, from no network that is known as that crawler's`;
  if (agentChanges > requests / 2) return `changed ${number(agentChanges)} times`;
  if (agent === undefined) return site.hasAgents ? "none" : undefined;
  return isBrowser(agent) ? undefined : `calls itself ${shown(agent)}`;
}

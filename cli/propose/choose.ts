/**
 * Chooses the rules to propose. Each request group gets a rule with the window that suits normal use. Rules
 * with longer windows are added only if they stop further suspects.
 */
import { proposeLimit } from "../../shared/proposals/limit.ts";
import { groupRuleVariants } from "../../shared/rules/check/rule-groups.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { findRuleWarnings } from "../check/warnings.ts";
import type { RuleTable } from "../replay/rule-table.ts";
import { formatCount } from "../terminal/columns.ts";
import type { ClientClassifier, GroupPeaks, Suspect } from "./classifier.ts";
import { GROUP_DEFINITIONS, type RequestGroup } from "./groups.ts";
import { WINDOWS, type Window } from "./peak-rates.ts";
import type { SiteProfile } from "./site-profile.ts";

export interface Evidence {
  readonly site: SiteProfile;
  readonly matches: ReadonlyMap<RequestGroup, RuleTable>;
  readonly byAddress: ClientClassifier;
  /** The API's clients by API key, if its requests have one. */
  readonly byKey: ClientClassifier | undefined;
  readonly spanSeconds: number;
  /** Reasons why the log is insufficient evidence for any rule. */
  readonly doubts: readonly string[];
}

export interface RuleChoice {
  readonly name: string;
  readonly group: RequestGroup;
  readonly window: Window;
  readonly limit: number;
  readonly census: ClientClassifier;
  /** The suspects that exceed this rule's limit. */
  readonly stops: readonly Suspect[];
  readonly doubts: readonly string[];
}

/** With fewer legitimate clients, the busiest one is a poor predictor of future clients. */
const LEGITIMATE_CLIENTS_MIN = 20;
/** Each additional rule causes occasional calls to the owner for the busy clients that it matches. */
const LONG_WINDOW_RULES_MAX = 3;
/** The fraction of a window that the log must span. A one-day log may lack some of the night. */
const WINDOW_COVERAGE_MIN = 0.8;
/** One IP address may belong to a platform with several customers. */
const KEYS_PER_ADDRESS = 3;

export function chooseRules(evidence: Evidence): readonly RuleChoice[] {
  const { matches, byAddress, byKey } = evidence;
  const keyRule = byKey && buildChoice(evidence, byKey, "api", "api-key", "1m", 0);
  // If the response status identifies failed logins, limit only those, so that successful logins are free.
  const groups = [...matches.keys()].filter((group) => group !== "login" || !matches.has("wrong-login"));
  const baseRules = groups.map((group) => {
    const minLimit = group === "api" && keyRule ? KEYS_PER_ADDRESS * keyRule.limit : 0;
    return buildChoice(evidence, byAddress, group, group, GROUP_DEFINITIONS[group].windows[0], minLimit);
  });
  // A rule on failed page or API requests makes every such request reserve its cost, so it is proposed only
  // if it stops a suspect.
  const selected = baseRules.filter(({ group }) =>
    group === "wrong-login"
      ? byAddress.honest.has("login")
      : !GROUP_DEFINITIONS[group].counts && byAddress.honest.has(group),
  );
  const longWindowRules = baseRules.flatMap(({ group, limit }) =>
    GROUP_DEFINITIONS[group].windows
      .slice(1)
      .filter((window) => evidence.spanSeconds >= WINDOW_COVERAGE_MIN * WINDOWS[window])
      .map((window) => buildChoice(evidence, byAddress, group, `${group}-${window}`, window, 2 * limit)),
  );
  const candidates = [...baseRules, ...longWindowRules];
  for (const pool of [baseRules, ...Array.from({ length: LONG_WINDOW_RULES_MAX }, () => longWindowRules)]) {
    const stopped = new Set(selected.flatMap(({ stops }) => stops));
    const countNewlyStopped = ({ stops }: RuleChoice): number =>
      stops.filter((suspect) => !stopped.has(suspect)).length;
    const useful = pool
      .filter((choice) => countNewlyStopped(choice) > 0)
      .sort((a, b) => countNewlyStopped(b) - countNewlyStopped(a));
    selected.push(...(pool === baseRules ? useful : useful.slice(0, 1)));
  }
  const inOrder = groups.flatMap((group) =>
    candidates.filter((choice) => choice.group === group && selected.includes(choice)),
  );
  // A client can make up keys, so a per-key rule is only proposed together with a per-IP rule.
  const apiRule = inOrder.find(({ name }) => name === "api");
  const withKey = inOrder.flatMap((choice) =>
    choice === apiRule && keyRule
      ? [{ ...keyRule, doubts: choice.doubts.length > 0 ? choice.doubts : keyRule.doubts }, choice]
      : [choice],
  );
  const tables = withKey.map((choice) => buildRuleConfig(choice, evidence));
  const ineffective = findRuleWarnings(groupRuleVariants(parseRules(tables).rules)).filter(
    ({ kind }) => kind === "never-acts",
  );
  return withKey.filter(({ name }) => !ineffective.some(({ rule }) => rule === name));
}

function buildChoice(
  evidence: Evidence,
  census: ClientClassifier,
  group: RequestGroup,
  name: string,
  window: Window,
  minLimit: number,
): RuleChoice {
  const { counts } = GROUP_DEFINITIONS[group];
  const users = census.honest.get(counts?.of ?? group);
  const limit = proposeLimit(group, getPeakUsage(census.honest, group, window), minLimit);
  const stops = census.suspects.filter(({ peaks }) => (peaks[group]?.[window] ?? 0) > limit);
  const clients = users?.clients ?? 0;
  const tooFewClients = `the log has ${clients === 0 ? "no honest client" : `only ${formatCount(clients, "honest client")}`} of these`;
  return {
    name,
    group,
    window,
    limit,
    census,
    stops,
    doubts: [...evidence.doubts, ...(clients < LEGITIMATE_CLIENTS_MIN ? [tooFewClients] : [])],
  };
}

/**
 * Returns the most quota that any of these clients would have needed under the rule, including reservations
 * for requests in flight.
 */
function getPeakUsage(
  busiest: ReadonlyMap<RequestGroup, GroupPeaks>,
  group: RequestGroup,
  window: Window,
): number {
  const { counts } = GROUP_DEFINITIONS[group];
  const inFlight = counts && busiest.get(counts.of)?.peaks[counts.takes];
  return Math.max(busiest.get(group)?.peaks[window] ?? 0, inFlight ?? 0);
}

/** Builds the rule as it is written in a configuration. */
export function buildRuleConfig(
  { name, group, window, limit, census, doubts }: RuleChoice,
  { site, matches, byKey }: Evidence,
): RuleTable {
  const match = matches.get(group) ?? {};
  const { counts } = GROUP_DEFINITIONS[group];
  const allow = [...census.crawlers.values()].flatMap(({ crawler, busiest }) => {
    return crawler.proof === "verified" && proposeLimit(group, getPeakUsage(busiest, group, window)) > limit
      ? crawler.network
      : [];
  });
  const threshold = chooseThreshold(limit);
  return {
    name,
    ...(Object.keys(match).length > 0 && { match }),
    ...(census === byKey && { key: [site.apiKey] }),
    ...{ limit, window },
    ...(threshold !== undefined && { threshold }),
    ...(counts !== undefined && { count: { status: counts.status } }),
    ...(allow.length > 0 && { allow }),
    ...(doubts.length > 0 && { mode: "shadow" }),
  };
}

/**
 * Low limits are enforced exactly. High limits get a threshold of 10 %, so that ordinary visits are decided
 * locally without a call to the owner.
 */
function chooseThreshold(limit: number): number | undefined {
  if (limit < 20) return 1;
  return limit < 50 ? undefined : Math.floor(limit / 10);
}

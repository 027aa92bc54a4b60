/** Chooses the rules: one for each group in the unit that people use it in, and longer ones only against suspects that are left. */
import { limitFor } from "../../shared/proposals/limit.ts";
import { writtenRules } from "../../shared/rules/check/written.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { warningsOf } from "../check/warnings.ts";
import { count } from "../cli/columns.ts";
import type { Table } from "../replay/rules.ts";
import type { Busiest, Census, Suspect } from "./census.ts";
import { type Group, KINDS } from "./groups.ts";
import { WINDOWS, type Window } from "./pace.ts";
import type { Site } from "./survey.ts";

export interface Evidence {
  readonly site: Site;
  readonly matches: ReadonlyMap<Group, Table>;
  readonly byAddress: Census;
  /** Of the API, if its calls have a key. */
  readonly byKey: Census | undefined;
  readonly spanSeconds: number;
  /** Why the log cannot tell of any rule. */
  readonly doubts: readonly string[];
}

export interface Choice {
  readonly name: string;
  readonly group: Group;
  readonly window: Window;
  readonly limit: number;
  readonly census: Census;
  /** The suspects that it denies. */
  readonly stops: readonly Suspect[];
  readonly doubts: readonly string[];
}

/** With fewer honest clients the busiest one says little of the next. */
const HONEST_MIN = 20;
/** Each rule costs the busy clients that it covers a call now and then. */
const LONGER_MAX = 3;
/** The log of a day lacks some of its night. */
const OF_WINDOW = 0.8;
/** An address may be a platform with several customers. */
const KEYS_PER_ADDRESS = 3;

export function choose(evidence: Evidence): readonly Choice[] {
  const { matches, byAddress, byKey } = evidence;
  const keyed = byKey && choiceOf(evidence, byKey, "api", "api-key", "1m", 0);
  // Right passwords cost nothing where the answer tells them from wrong ones.
  const groups = [...matches.keys()].filter((group) => group !== "login" || !matches.has("wrong-login"));
  const firsts = groups.map((group) => {
    const least = group === "api" && keyed ? KEYS_PER_ADDRESS * keyed.limit : 0;
    return choiceOf(evidence, byAddress, group, group, KINDS[group].windows[0], least);
  });
  // Rules on failures of pages and calls make each of them hold its cost, so they are proposed only against somebody.
  const chosen = firsts.filter(({ group }) =>
    group === "wrong-login"
      ? byAddress.honest.has("login")
      : !KINDS[group].counts && byAddress.honest.has(group),
  );
  const longer = firsts.flatMap(({ group, limit }) =>
    KINDS[group].windows
      .slice(1)
      .filter((window) => evidence.spanSeconds >= OF_WINDOW * WINDOWS[window])
      .map((window) => choiceOf(evidence, byAddress, group, `${group}-${window}`, window, 2 * limit)),
  );
  const all = [...firsts, ...longer];
  for (const others of [firsts, ...Array.from({ length: LONGER_MAX }, () => longer)]) {
    const stopped = new Set(chosen.flatMap(({ stops }) => stops));
    const gain = ({ stops }: Choice): number => stops.filter((one) => !stopped.has(one)).length;
    const useful = others.filter((one) => gain(one) > 0).sort((a, b) => gain(b) - gain(a));
    chosen.push(...(others === firsts ? useful : useful.slice(0, 1)));
  }
  const inOrder = groups.flatMap((group) => all.filter((one) => one.group === group && chosen.includes(one)));
  // A client can invent keys, so a rule by key denies only beside one by address.
  const pair = inOrder.find(({ name }) => name === "api");
  const withKey = inOrder.flatMap((one) =>
    one === pair && keyed
      ? [{ ...keyed, doubts: one.doubts.length > 0 ? one.doubts : keyed.doubts }, one]
      : [one],
  );
  const tables = withKey.map((one) => tableOf(one, evidence));
  const idle = warningsOf(writtenRules(parseRules(tables).rules)).filter(({ kind }) => kind === "never-acts");
  return withKey.filter(({ name }) => !idle.some(({ rule }) => rule === name));
}

function choiceOf(
  evidence: Evidence,
  census: Census,
  group: Group,
  name: string,
  window: Window,
  least: number,
): Choice {
  const { counts } = KINDS[group];
  const users = census.honest.get(counts?.of ?? group);
  const limit = limitFor(group, needOf(census.honest, group, window), least);
  const stops = census.suspects.filter(({ peaks }) => (peaks[group]?.[window] ?? 0) > limit);
  const clients = users?.clients ?? 0;
  const few = `the log has ${clients === 0 ? "no honest client" : `only ${count(clients, "honest client")}`} of these`;
  return {
    name,
    group,
    window,
    limit,
    census,
    stops,
    doubts: [...evidence.doubts, ...(clients < HONEST_MIN ? [few] : [])],
  };
}

/** The most that any of these clients needed of a rule. */
function needOf(busiest: ReadonlyMap<Group, Busiest>, group: Group, window: Window): number {
  const { counts } = KINDS[group];
  const underWay = counts && busiest.get(counts.of)?.peaks[counts.takes];
  return Math.max(busiest.get(group)?.peaks[window] ?? 0, underWay ?? 0);
}

/** The rule as it is written. */
export function tableOf(
  { name, group, window, limit, census, doubts }: Choice,
  { site, matches, byKey }: Evidence,
): Table {
  const match = matches.get(group) ?? {};
  const { counts } = KINDS[group];
  const allow = [...census.crawlers.values()].flatMap(({ crawler, busiest }) => {
    return crawler.proof === "verified" && limitFor(group, needOf(busiest, group, window)) > limit
      ? crawler.network
      : [];
  });
  const threshold = thresholdOf(limit);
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

/** Low limits are exact. Under high ones an isolate admits a tenth silently, so that ordinary visits cost no call. */
function thresholdOf(limit: number): number | undefined {
  if (limit < 20) return 1;
  return limit < 50 ? undefined : Math.floor(limit / 10);
}

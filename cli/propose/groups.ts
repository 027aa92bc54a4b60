/**
 * The groups of requests that each get a rule. Requests are assigned to groups by the limiter's own matcher.
 */
import { ClientAddress } from "../../shared/request/address.ts";
import { compileMatcher } from "../../shared/rules/match.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { getEndpointKey, type LogEntry } from "../logs/entry.ts";
import { Memo } from "../logs/memo.ts";
import { toRequestAttributes } from "../replay/attributes.ts";
import type { RuleTable } from "../replay/rule-table.ts";
import type { Window } from "./peak-rates.ts";
import { AUTH_FAILURE_STATUSES, type SiteProfile, WRITE_METHODS } from "./site-profile.ts";

export interface GroupDefinition {
  /** A description of the group's requests, for display. */
  readonly what: string;
  /** The window that suits normal use, followed by longer ones that catch slow attackers. */
  readonly windows: readonly [Window, ...Window[]];
  /**
   * Set for a rule that counts only some responses. `status` lists those, `of` is the group of all matching
   * requests, and `takes` is how long a response may take. A request reserves its cost until its response
   * arrives, so the limit must also cover all requests in flight.
   */
  readonly counts?: {
    readonly status: readonly number[];
    readonly of: "login" | "api" | "pages";
    readonly takes: Window;
  };
}

const LONG_WINDOWS = ["1h", "1d"] as const;
const FORM_WINDOWS = { windows: ["10m", ...LONG_WINDOWS] } as const;
const BROWSING_WINDOWS = { windows: ["1m", ...LONG_WINDOWS] } as const;

const DEFINITIONS = {
  login: { what: "log-ins", ...FORM_WINDOWS },
  "wrong-login": {
    what: "log-ins that fail",
    ...FORM_WINDOWS,
    counts: { status: AUTH_FAILURE_STATUSES, of: "login", takes: "1s" },
  },
  forms: { what: "other forms", ...FORM_WINDOWS },
  api: { what: "calls of the API", ...BROWSING_WINDOWS },
  "wrong-key": {
    what: "calls that are refused",
    ...FORM_WINDOWS,
    counts: { status: AUTH_FAILURE_STATUSES, of: "api", takes: "1m" },
  },
  pages: { what: "pages", ...BROWSING_WINDOWS },
  "not-found": {
    what: "pages that do not exist",
    ...FORM_WINDOWS,
    counts: { status: [404], of: "pages", takes: "1s" },
  },
  files: { what: "files", windows: ["1m"] },
} as const;

export type RequestGroup = keyof typeof DEFINITIONS;
export const GROUP_DEFINITIONS: Readonly<Record<RequestGroup, GroupDefinition>> = DEFINITIONS;
export const GROUPS = Object.keys(GROUP_DEFINITIONS) as readonly RequestGroup[];

/** Returns the `match` of each group that occurs in the site's traffic. */
export function buildGroupMatches(profile: SiteProfile): ReadonlyMap<RequestGroup, RuleTable> {
  const { logins } = profile;
  const apis = profile.apis.map((api) => `/${api}/*`);
  const files = profile.endings.map((ending) => `/*.${ending}`);
  const only = (paths: readonly string[]): RuleTable => ({ path: paths.length === 1 ? paths[0] : paths });
  const except = (paths: readonly string[]): RuleTable => (paths.length === 0 ? {} : { not: only(paths) });
  const login = { ...only(logins), methods: ["POST"] };
  const pages = except([...apis, ...files]);
  const matchByGroup: Readonly<Record<RequestGroup, RuleTable | false>> = {
    login: logins.length > 0 && login,
    "wrong-login": profile.showsWrongLogins && login,
    forms: profile.hasForms && { methods: WRITE_METHODS, ...except([...logins, ...apis]) },
    api: apis.length > 0 && only(apis),
    "wrong-key": profile.apiKey !== undefined && profile.hasStatus && only(apis),
    pages,
    "not-found": profile.hasStatus && pages,
    files: files.length > 0 && only(files),
  };
  return new Map(
    GROUPS.flatMap((group) => (matchByGroup[group] === false ? [] : [[group, matchByGroup[group]]])),
  );
}

interface MatchedGroup {
  readonly group: RequestGroup;
  /** The group's index in `GROUPS`. */
  readonly place: number;
  /** The response statuses that the group counts, or `undefined` for all. */
  readonly counted: readonly number[] | undefined;
}

export interface RequestClassification {
  /** The groups whose rules match the request, regardless of its response. */
  readonly groups: readonly MatchedGroup[];
  readonly kind: "page" | "call" | "file";
  /** A hash of the request's method and path. */
  readonly path: number;
}

export function createRequestClassifier(
  matches: ReadonlyMap<RequestGroup, RuleTable>,
): (entry: LogEntry) => RequestClassification {
  const groups = [...matches.keys()];
  const tables = Array.from(matches, ([name, match]) => ({ name, match, limit: 1, window: "1m" }));
  const match = compileMatcher(parseRules(tables).rules);
  const emptyAddress = new ClientAddress();
  const byIndexes = new Map<readonly number[], Omit<RequestClassification, "path">>();
  let currentEntry: LogEntry;
  const cache = new Memo((text): RequestClassification => {
    const { indexes } = match(toRequestAttributes(currentEntry), emptyAddress);
    const classification =
      byIndexes.get(indexes) ?? classifyByGroups(indexes.map((index) => groups[index] as RequestGroup));
    byIndexes.set(indexes, classification);
    return { groups: classification.groups, kind: classification.kind, path: hashString(text) };
  });
  return (entry) => {
    currentEntry = entry;
    return cache.get(getEndpointKey(entry));
  };
}

export const classifyByGroups = (groups: readonly RequestGroup[]): Omit<RequestClassification, "path"> => ({
  groups: groups.map((group) => ({
    group,
    place: GROUPS.indexOf(group),
    counted: GROUP_DEFINITIONS[group].counts?.status,
  })),
  kind: groups.includes("files") ? "file" : groups.includes("api") ? "call" : "page",
});

function hashString(text: string): number {
  let hash = 0;
  for (let index = 0; index < text.length; index++)
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  return hash;
}

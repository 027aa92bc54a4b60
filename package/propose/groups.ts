/** The groups of requests that get a rule each. Requests are sorted into them by the limiter's own matcher. */
import { ClientAddress } from "../../shared/request/address.ts";
import { compileMatcher } from "../../shared/rules/match.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { askedFor, type LogEntry } from "../logs/entry.ts";
import { Memo } from "../logs/memo.ts";
import type { Table } from "../replay/rules.ts";
import { traitsOf } from "../replay/traits.ts";
import type { Window } from "./pace.ts";
import { REFUSED, type Site, WRITING } from "./survey.ts";

export interface Kind {
  /** What its requests are, in words. */
  readonly what: string;
  /** The unit in which people use it, then longer ones against slow clients. */
  readonly windows: readonly [Window, ...Window[]];
  /**
   * For a rule that charges some answers only: those, the group of all its requests, and how long an answer may take. A request
   * holds its cost until it is answered, so the limit needs room for all that are under way.
   */
  readonly counts?: {
    readonly status: readonly number[];
    readonly of: "login" | "api" | "pages";
    readonly takes: Window;
  };
}

const LONG = ["1h", "1d"] as const;
const BY_HAND = { windows: ["10m", ...LONG] } as const;
const BY_BROWSER = { windows: ["1m", ...LONG] } as const;

const ALL = {
  login: { what: "log-ins", ...BY_HAND },
  "wrong-login": {
    what: "log-ins that fail",
    ...BY_HAND,
    counts: { status: REFUSED, of: "login", takes: "1s" },
  },
  forms: { what: "other forms", ...BY_HAND },
  api: { what: "calls of the API", ...BY_BROWSER },
  "wrong-key": {
    what: "calls that are refused",
    ...BY_HAND,
    counts: { status: REFUSED, of: "api", takes: "1m" },
  },
  pages: { what: "pages", ...BY_BROWSER },
  "not-found": {
    what: "pages that do not exist",
    ...BY_HAND,
    counts: { status: [404], of: "pages", takes: "1s" },
  },
  files: { what: "files", windows: ["1m"] },
} as const;

export type Group = keyof typeof ALL;
export const KINDS: Readonly<Record<Group, Kind>> = ALL;
export const GROUPS = Object.keys(KINDS) as readonly Group[];

/** The `match` of each group that the site has. */
export function matchesOf(site: Site): ReadonlyMap<Group, Table> {
  const { logins } = site;
  const apis = site.apis.map((api) => `/${api}/*`);
  const files = site.endings.map((ending) => `/*.${ending}`);
  const only = (paths: readonly string[]): Table => ({ path: paths.length === 1 ? paths[0] : paths });
  const except = (paths: readonly string[]): Table => (paths.length === 0 ? {} : { not: only(paths) });
  const login = { ...only(logins), methods: ["POST"] };
  const pages = except([...apis, ...files]);
  const all: Readonly<Record<Group, Table | false>> = {
    login: logins.length > 0 && login,
    "wrong-login": site.showsWrongLogins && login,
    forms: site.hasForms && { methods: WRITING, ...except([...logins, ...apis]) },
    api: apis.length > 0 && only(apis),
    "wrong-key": site.apiKey !== undefined && site.hasStatus && only(apis),
    pages,
    "not-found": site.hasStatus && pages,
    files: files.length > 0 && only(files),
  };
  return new Map(GROUPS.flatMap((group) => (all[group] === false ? [] : [[group, all[group]]])));
}

interface Covering {
  readonly group: Group;
  /** Its index in `GROUPS`. */
  readonly place: number;
  /** The answers that it counts, if not all. */
  readonly counted: readonly number[] | undefined;
}

export interface Sorted {
  /** The groups whose rules cover the request, whatever its answer. */
  readonly groups: readonly Covering[];
  readonly kind: "page" | "call" | "file";
  /** A hash of its path. */
  readonly path: number;
}

export function sorter(matches: ReadonlyMap<Group, Table>): (entry: LogEntry) => Sorted {
  const groups = [...matches.keys()];
  const tables = Array.from(matches, ([name, match]) => ({ name, match, limit: 1, window: "1m" }));
  const match = compileMatcher(parseRules(tables).rules);
  const nobody = new ClientAddress();
  const lists = new Map<readonly number[], Omit<Sorted, "path">>();
  let asked: LogEntry;
  const known = new Memo((text): Sorted => {
    const { indexes } = match(traitsOf(asked), nobody);
    const found = lists.get(indexes) ?? sortedInto(indexes.map((index) => groups[index] as Group));
    lists.set(indexes, found);
    return { groups: found.groups, kind: found.kind, path: hashOf(text) };
  });
  return (entry) => {
    asked = entry;
    return known.get(askedFor(entry));
  };
}

export const sortedInto = (groups: readonly Group[]): Omit<Sorted, "path"> => ({
  groups: groups.map((group) => ({
    group,
    place: GROUPS.indexOf(group),
    counted: KINDS[group].counts?.status,
  })),
  kind: groups.includes("files") ? "file" : groups.includes("api") ? "call" : "page",
});

function hashOf(text: string): number {
  let hash = 0;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash;
}

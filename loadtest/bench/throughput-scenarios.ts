/** The scenarios of the throughput benchmark: their rules, their clients and the expected response. */
import type { RuleTable } from "../../shared/rules/parsing/rule-table.ts";
import { getClientAddress } from "./addresses.ts";

export interface Scenario {
  readonly name: string;
  readonly text: string;
  /** The goal, as a share of the throughput without a limiter. It must be exceeded by more than the noise. */
  readonly goal: number;
  /** Goals that ignore the noise: the same share, and a multiple of the trivial limiter's throughput. */
  readonly minShare?: number;
  readonly timesTrivial?: number;
  readonly vars: { readonly RULES: RuleTable; readonly HEADERS?: "near" };
  readonly path: string;
  /** Returns the IP address of the client that sends the scenario's request number `index`. */
  readonly address: (index: number) => string;
  readonly status: 200 | 429;
  /** The owners that should exist afterwards. A client below the threshold has none. */
  readonly owners: number;
}

/** With this many returning clients, each sends a few requests per minute, and stays in the compact client table. */
const CLIENTS = 50_000;
/** The rules that do not match, in the scenarios with many rules. */
const OTHER_RULES = 39;

/** The window is so short that no client reaches the default threshold, even on a fast machine. */
export const SITE = { match: { path: "/**" }, limit: 300, window: "10s" } as const;

const getReturningClient = (index: number): string => getClientAddress(index % CLIENTS);

/** These rules do not match `/api/orders/17`. Some of them differ only in the last path segment. */
const createOtherRules = (): RuleTable =>
  Object.fromEntries(
    Array.from({ length: OTHER_RULES }, (_, index) => {
      const path = [`/api/x${index}`, `/api/*/x${index}`, `/x${index}/**`, `/api/**/x${index}`][index % 4];
      return [`other-${index}`, { ...SITE, match: { path } }];
    }),
  );

export const QUIET: Scenario = {
  name: "quiet",
  text: "clients below the threshold",
  goal: 0.9,
  vars: { RULES: { site: SITE } },
  path: "/orders/17",
  address: getReturningClient,
  status: 200,
  owners: 0,
};

const MANY_RULES = {
  goal: 0.85,
  vars: { RULES: { ...createOtherRules(), site: SITE } },
  path: "/api/orders/17",
};
/** The ban outlasts the benchmark, so that the client stays rejected when its window ends. */
const LOGIN = { ...SITE, limit: 20, window: "1m", threshold: 1, block_for: "1h" };
const BLOCKED = {
  vars: { RULES: { login: LOGIN } },
  address: () => getClientAddress(0),
  status: 429,
  owners: 1,
} as const;

const RULES: Scenario = {
  ...QUIET,
  name: "rules",
  text: "clients below the threshold, 40 rules",
  ...MANY_RULES,
};

const withNearHeaders = ({ text, vars, ...rest }: Scenario): Scenario => ({
  ...rest,
  text: `${text}, "near"`,
  vars: { ...vars, HEADERS: "near" },
});

export const NETWORKS: Scenario = { ...QUIET, name: "networks", text: "the maximum of banned networks" };

export const SITE_BANS: Scenario = {
  ...QUIET,
  name: "site-bans",
  text: "the maximum of site-wide bans, for requests that match no rule",
  vars: { RULES: { site: { ...SITE, match: { path: "/other" } } } },
};

export const SCENARIOS: readonly Scenario[] = [
  QUIET,
  { ...withNearHeaders(QUIET), name: "near", minShare: 0.93, timesTrivial: 1.08 },
  { ...QUIET, name: "blocked", text: "one banned client", ...BLOCKED, timesTrivial: 1 },
  { ...QUIET, name: "flood", text: "a new client for every request", goal: 0.85, address: getClientAddress },
  RULES,
  { ...withNearHeaders(RULES), name: "rules-near", timesTrivial: 1 },
  NETWORKS,
  SITE_BANS,
];

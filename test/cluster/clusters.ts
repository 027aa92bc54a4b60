/** Clusters for tests: one that files share, and separate ones for files that need other options. */
import { afterAll } from "vitest";
import { type Cluster, type ClusterOptions, startCluster } from "../../loadtest/cluster/cluster.ts";

export const POPS = ["LHR", "CDG", "CHI", "TYO"] as const;

/** No window ends during a test, and no machine is too slow for this deadline. */
const base = { window: "30d", algorithm: "fixed-window", deadline: "10s" };
/** The owner decides every request. */
const exact = { ...base, limit: 5, threshold: 1, lease: 0, grace: 0 };
const byResponse = { window: "15m", deadline: "10s" };
const byTokens = (by: string): object => ({
  ...byResponse,
  limit: 10_000,
  cost: { by, hold: 500, max: 8_000 },
});

/** Each path has its own rule, so that tests do not interfere with each other. */
const RULES = {
  exact: { ...exact, match: { path: "/exact" } },
  quiet: { ...exact, match: { path: "/quiet" }, limit: 50, threshold: 10 },
  shared: { ...exact, match: { path: "/shared" }, owners: 2 },
  header: { ...exact, match: { path: "/header" }, key: ["header:x-api-key"] },
  both: { ...exact, match: { path: "/both" }, key: ["ip", "header:x-api-key"] },
  // These rules charge by the origin's response.
  login: { ...byResponse, match: { path: "/login" }, limit: 5, threshold: 1, count: { status: [401, 403] } },
  chat: { ...byTokens("response-header:x-tokens"), match: { path: "/chat" } },
  stream: { ...byTokens("response-json:usage.total_tokens"), match: { path: "/stream" } },
  export: { match: { path: "/export" }, limit: 3, algorithm: "concurrent", hold_max: "20s", deadline: "10s" },
};

/** A POP caches a block for so long that only an announcement can lift it during a test. */
const LIMITS = { BLOCK_TTL: 120_000 };
let shared: Promise<Cluster> | undefined;

/**
 * The cluster that all files of this process share if they only need their own clients. It stops when the process
 * exits. Files run one at a time, so each may inject faults, and must heal them.
 */
export function sharedCluster(): Promise<Cluster> {
  shared ??= startCluster({ rules: RULES, distance: 0.1, limits: LIMITS });
  return shared;
}

/** Starts a cluster for one file or one `describe`, and stops it after those tests. */
export async function ownCluster(options: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(options);
  afterAll(() => cluster.stop());
  return cluster;
}
